// Package goclient tests the Go client against real server processes: restarts, elections, TLS and
// authentication. Everything that works in memory is tested in the client package itself.
package goclient
