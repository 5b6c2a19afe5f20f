// Command bench measures semserver and its rivals, and generates the performance page from the results. It is a
// module of its own, so that semserver does not depend on what only the benchmark needs. Run it with `make bench`.
//
// It starts all servers on loopback, with data in temporary directories. So the clients and the nodes of a cluster
// share one machine's processors and disk. Absolute numbers on a shared machine vary by a third between runs. The
// systems therefore take turns within each round, and a ratio is the median of the rounds' ratios.
//
// After each measurement, the program prints and saves its figures. The results and the page go to .cache/bench.
// With -publish, they replace bench/results.json, docs/concepts/performance.md and the README's rows.
//
// # Add a measurement
//
// Write a function, and list it in [measurements]:
//
//	func growth(ctx context.Context, b *bench) error {
//		s := b.startSemserver() // runs until the measurement ends
//		for range b.rounds {
//			b.recordAt("acquire", "holders", "µs", 1000, timeAcquires(s)) // load, system, unit, x, value
//		}
//		return nil
//	}
//
// With b.quick, it must take only seconds. Package report explains how to show the figures on the page.
package main
