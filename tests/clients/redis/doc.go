// Command redis tests third-party Redis clients against real servers. It installs each client in .cache/clients, runs
// the same scenario with it on one node, on three nodes and in Redis mode, and prints a table.
//
//	make test-redis-clients                                the main clients
//	make test-redis-clients ARGS=-all                      also the others, which need Rust, PHP and a C compiler
//	make test-redis-clients ARGS='-only jedis -modes one'  one client or language, in one mode
//
// The clients are grouped by language. To add one, give it an entry in clients.go, a row in
// docs/reference/clients.md, and a folder with a program. That program runs the steps against the servers named in its
// environment (see deployment.go). For each step it prints the name, "ok", "failed" or "n/a", and a note, separated by
// tabs. To restart the server, it prints "restart" and waits for "restarted" on standard input. To keep the server down
// until then, it first prints "stop" and waits for "stopped".
package main
