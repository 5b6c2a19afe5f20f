// Package tests runs the semserver binary and checks it over the network, as clients and operators see it.
//
// The files in transcript/ specify each command (see internal/transcript for their format). The Go tests cover
// the rest: crashes, shutdown, cluster changes, TLS, hostile clients and concurrent load. With
// -race, the server is built with the race detector too, and a race in it fails the test.
//
// The subdirectories test Redis mode, semctl, client libraries and fault injection. "make test-all" runs them all.
package tests
