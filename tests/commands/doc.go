// Package commands tests what each command replies, on one node and on a cluster.
//
// The transcripts in testdata specify the commands, and read like redis-cli sessions. Package internal/testing/transcript
// describes their format. The Go tests cover transactions under concurrent load.
package commands
