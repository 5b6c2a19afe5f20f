// Package history keeps the recent samples and events of semaphores in memory, for the console's charts. It covers the
// semaphores that have their own metrics, and package metrics reads the samples for it.
//
// It adds nothing to an acquire: rates come from the differences between a semaphore's counters (samples.go).
//
// In cluster mode, each node samples its own copy of the state, and learns the events from the log that it applies. In
// Redis mode, samples are ordinary requests, and the servers send each other their events. Those messages can be lost,
// so the history also knows until when it may be incomplete.
package history
