// Package proxy implements "semctl proxy": a reverse proxy that forwards a request only while it holds a permit.
//
// Package semhttp does the waiting and holding, and [net/http/httputil.ReverseProxy] the forwarding. This package adds what a
// process needs that faces strangers:
//
//	proxy.go     the path of a request: exempt, or wait and then forward
//	headers.go   group, priority and cost from the caller's headers; tokens and slots for the upstream
//	upstream.go  forwarding, and the errors of the upstream
//	caller.go    timeouts for callers that stall, which would otherwise keep their permits
//	serve.go     listening and draining
//	monitor.go   probes and metrics
//
// The proxy has one upstream. Routing, retries, logins and parsing of bodies are a gateway's job.
package proxy
