// Package timers runs many timers on one goroutine.
//
// [time.AfterFunc] starts a goroutine for each timer that fires. If 100,000 waits time out together, those
// goroutines fill the run queue and line up at one mutex, and every other request waits behind them for seconds.
package timers
