// Package user is a test client for semserver and Redis. A [Client] fails the test on any I/O error.
package user
