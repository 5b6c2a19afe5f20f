// Command redis tests third-party Redis clients against real servers. "make test-clients" runs the same
// scenario with each client on one node, on three nodes and in Redis mode, and prints a table.
//
// Each client has a directory with these files:
//
//   - setup installs and builds the client in .cache/clients. It is idempotent.
//   - scenario runs the steps against the servers named in its environment (see deployment.go). For
//     each step it prints the name, "ok", "failed" or "n/a", and a note, separated by tabs. To restart
//     the server, it prints "restart" and waits for "restarted" on standard input.
//   - notes.md goes into docs/reference/clients.md, along with the code between "doc: begin NAME" and "doc: end".
package main
