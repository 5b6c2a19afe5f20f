// Package semhttp is middleware that limits how many HTTP requests all replicas of a service handle at a time.
//
//	limiter := &semhttp.Limiter{
//		Client: c,
//		Limits: semhttp.Always("reports", client.Capacity(8)),
//		Wait:   30 * time.Second,
//	}
//	http.Handle("/reports", limiter.Handler(reports))
//
// The handler keeps three promises:
//
//   - A request holds its permit to the last byte of the response, so a stream counts for as long as it runs.
//   - A request that is canceled leaves the queue, or frees its permit. A server cancels a request when its caller
//     hangs up.
//   - If the permit is lost, the request is canceled. Its response then ends with an error, and never looks complete.
//
// A response does not wait for the release of its permit. Close the client after the last request, so that the last
// releases are sent.
//
// To limit a service without changing its code, use "semctl proxy", which is built on this package. To limit the requests
// that a program sends, make them inside [client.Client.Do].
//
// Unstable: the Go API of this package may change in any release.
package semhttp
