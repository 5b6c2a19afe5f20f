// Package httpapi serves everything that uses HTTP:
//
//	/         the web console
//	/v1       the JSON API, described by openapi.yaml
//	/livez    200 while the process is running
//	/readyz   200 while the backend can execute requests, otherwise 503 and the reason
//	/metrics  Prometheus metrics
//
// The API only translates. It turns a request into a SEM command (body.go), runs that in a [server.Session], and
// encodes the reply as a struct of package wire. Validation, defaults and permissions are those of the Redis port.
//
// In a graceful shutdown, call [Server.Drain] first, so that load balancers stop sending clients. Call
// [Server.Shutdown] last, so that metrics stay available until the end.
package httpapi
