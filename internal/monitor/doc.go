// Package monitor provides the metrics per semaphore, the history and the event log. It works with any semaphore.Backend.
//
// A scrape reads the semaphores with ordinary requests (scrape.go).
// The number of exported semaphores is limited (selection.go), and so is the work per read. Concurrent scrapes share
// one read, and there are at most two reads per second.
//
// The history keeps recent samples and events of the same semaphores in memory (history.go). It adds nothing to an
// acquire: rates come from the differences between a semaphore's counters. In cluster mode, each node samples its own
// copy of the state, and learns the events from the log that it applies. In Redis mode, samples are ordinary requests,
// and most events are inferred from them.
//
// The server reports each reply to the Monitor, and the backend reports each expired lease (events.go). The Monitor
// turns them into lines of the log. If the log is too slow, or a client floods it, events are dropped and counted.
package monitor
