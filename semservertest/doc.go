// Package semservertest starts a semserver inside a Go test, as net/http/httptest does for HTTP:
//
//	addr := semservertest.Start(t)
//
// The server runs the production protocol code and state machine, but without Raft and without a disk. It starts
// in about a millisecond, so every test can have its own. It has no cluster, so SEM.NODE is not available.
package semservertest
