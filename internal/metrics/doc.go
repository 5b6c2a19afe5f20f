// Package metrics provides the Prometheus metrics of each semaphore. It works with any semaphore.Backend. The metrics of
// the server as a whole belong to the packages that they describe.
//
// A scrape reads the semaphores with ordinary requests (scrape.go), and turns them into series (families.go). The number
// of exported semaphores is limited (selection.go), and so is the work per read. Concurrent scrapes share one read, and
// there are at most two reads per second.
//
// The counters of groups are not read, but reported by the backend (groups.go).
//
// Package history gets its samples from the same goroutine and the same selection, through a [Sampling].
package metrics
