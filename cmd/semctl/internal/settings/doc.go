// Package settings connects a settings file with a server, for "semctl export" and "semctl apply". It also
// changes many semaphores at once, as for "semctl resize --glob".
//
// It reads the server's semaphores into the entries of package semfile, so that both sides have one form:
//
//	read.go     reads semaphores and their group overrides
//	diff.go     compares two entries
//	plan.go     turns the differences into commands, has the server validate them all, and then sends them
//	steps.go    orders the commands for one semaphore
//	resize.go   plans and sends one change for all semaphores that match a pattern
//	idle.go     decides which of those keep their idle time
//	batch.go    sends requests for many semaphores at a time
//	maxhold.go  finds the holders that a lower max-hold will end
//	convert.go  converts between the types of packages client and semaphore
package settings
