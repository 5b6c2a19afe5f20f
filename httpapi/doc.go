// Package httpapi serves health checks and metrics over HTTP:
//
//	/livez    200 while the process is running
//	/readyz   200 while the backend can execute requests, otherwise 503 and the reason
//	/metrics  Prometheus metrics
//
// In a graceful shutdown, call [Server.Drain] first, so that load balancers stop sending clients. Call
// [Server.Shutdown] last, so that metrics stay available until the end.
//
// To add a route, extend Server.routes.
package httpapi
