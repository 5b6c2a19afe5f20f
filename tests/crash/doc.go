// Package crash tests that a node keeps what it has acknowledged when it is killed, and that it refuses to run with a
// damaged log or a failing disk.
package crash
