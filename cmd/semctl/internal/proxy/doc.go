// Package proxy implements "semctl proxy": a reverse proxy that forwards a request only while it holds a permit.
// docs/guides/limit-http.md and docs/reference/proxy.md describe its behavior.
//
// Package semhttp does the waiting and holding, and [net/http/httputil.ReverseProxy] the forwarding. This package adds what a
// server for untrusted callers needs:
//
//	proxy.go     the path of a request: exempt, or wait and then forward
//	headers.go   group, priority and cost from the caller's headers; fencing tokens and slots for the upstream
//	upstream.go  forwarding, and the errors of the upstream
//	send.go      the connections to the upstream, and when a request is sent again
//	bodycopy.go  the copy of a body that this needs
//	redirect.go  URLs in responses that would lead around the proxy
//	hangup.go    how long a request outlives its caller
//	settle.go    what a request costs: nothing, its usage, the size of its text, or the estimate
//	askusage.go  the option without which OpenAI's streams report no usage
//	pause.go     the pause that an upstream asks for with a 429
//	conn.go      the callers' connections: their number, how they end, and a timeout for a caller that stops reading
//	body.go      the callers' bodies: a timeout for a caller that stops sending
//	serve.go     listening and draining
//	ready.go     whether acquires can succeed
//	monitor.go   probes and metrics
//
// The proxy has one upstream. Routing, retries, logins and parsing are a gateway's job, apart from the cost of a model call.
package proxy
