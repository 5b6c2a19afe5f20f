// Package termtext formats names and durations for output.
//
// Semaphore names, holder IDs and labels are arbitrary bytes chosen by other clients. Printed
// unchanged, they could move the cursor or forge a line of output. Pass them through [Quote] for a
// terminal, or convert them to [Bytes] for JSON.
package termtext
