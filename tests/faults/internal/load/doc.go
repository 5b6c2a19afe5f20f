// Package load generates the workload of a chaos test and records it in a history.
//
// A [Client] repeatedly acquires a permit under a new holder ID, checks, renews or replays the grant, and
// then releases it or lets it expire. It follows the documented client rules: it renews after a wait, and
// after an unknown outcome it either retries on another node or cancels and releases. A [Resizer] changes a
// capacity through the Go client. A [Watcher] samples queues, counters, that capacity and leadership.
package load
