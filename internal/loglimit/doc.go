// Package loglimit limits how often a message is logged. Use it in retry loops, and for every warning that a client or a
// stranger can cause. They could otherwise fill the operator's disk and bury the lines that matter.
//
// A [Limiter] drops repetitions. A [Problem] turns a condition that lasts into a single error.
package loglimit
