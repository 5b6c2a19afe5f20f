// Package user is a test client for semserver and Redis. A [Client] fails the test on any I/O error.
//
// To add a helper that several test packages need, add a method to Client. Keep other helpers in the
// package that uses them.
package user
