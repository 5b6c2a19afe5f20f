// Semctl runs jobs under a distributed semaphore, and inspects and manages semserver.
//
// Each command has its own file, with a constructor that defines its flags, and a function that calls package
// client and prints the result. The large commands have their logic in the packages below internal. The other
// files are shared:
//
//	main.go        the command tree
//	connection.go  connection flags and environment variables
//	flags.go       parsing of flags and arguments
//	limits.go      the repeatable --sem, with its --capacity and --permits
//	settings.go    the flags for the settings of a semaphore or a group
//	output.go      tables and messages
//	json.go        the objects of --json
//	errors.go      error messages and exit statuses
//	confirm.go     confirmation prompts
//	completion.go  shell completion of names
//
// Strings from a server are untrusted. The functions in output.go escape them.
//
// To add a command, copy cancel.go, register the command in main.go, and add a test script to testdata.
// Then run "go test -run TestReference -update" to regenerate docs/reference/semctl-reference.md.
package main
