// Package monitor provides the metrics per semaphore and the event log. It works with any semaphore.Backend.
//
// A scrape reads the semaphores with ordinary requests (scrape.go), so a server that nobody scrapes does no work.
// The number of exported semaphores is limited (selection.go), and so is the work per read. Concurrent scrapes share
// one read, and there are at most two reads per second.
//
// The server reports each reply to the Monitor, and the backend reports each expired lease (events.go). The Monitor
// turns them into events, which one goroutine writes to the log. If that goroutine falls behind, or a client floods the log,
// events are dropped and counted (eventqueue.go). So the log never delays a request.
package monitor
