// Package semtest contains the contract tests of [semaphore.Backend]. A backend's own tests call [Run].
//
// Each file covers one topic. Each case has its own semaphore and most run in parallel, which also checks that
// semaphores do not affect each other.
//
// The tests use real time, because each backend has its own clock. Two rules keep them reliable on a slow
// machine. A lower bound is measured from before the request until after the reply, so delays only add to it.
// An upper bound is a generous timeout.
package semtest
