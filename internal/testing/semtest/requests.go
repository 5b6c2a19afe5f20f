package semtest

import "github.com/semserver/semserver/semaphore"

// Requests returns the zero value of every request of package semaphore. A test there checks that none is missing.
func Requests() []semaphore.Request {
	return []semaphore.Request{
		semaphore.Acquire{}, semaphore.Release{}, semaphore.Renew{}, semaphore.Cancel{}, semaphore.Position{}, semaphore.Check{},
		semaphore.Create{}, semaphore.Reconcile{}, semaphore.Resize{}, semaphore.SetGroup{}, semaphore.Pause{}, semaphore.Delete{},
		semaphore.Inspect{}, semaphore.Holders{}, semaphore.Waiters{}, semaphore.Groups{}, semaphore.Scan{},
	}
}
