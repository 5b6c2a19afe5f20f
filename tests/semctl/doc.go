// Package semctl tests the semctl binary with real servers, signals and terminals. Tests that need
// none of these are the scripts in cmd/semctl/testdata.
package semctl
