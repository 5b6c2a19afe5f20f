// Package httpapi serves everything that uses HTTP:
//
//	/             the web console
//	/v1           the JSON API, described by openapi.yaml
//	/livez        200 while the process is running
//	/readyz       200 while the server is ready (Config.Ready), otherwise 503 and the reason
//	/metrics      Prometheus metrics
//	/debug/pprof  Go's profiles, for administrators
//
// The API is a thin layer over the commands of the Redis protocol. It turns a request into a SEM command (body.go),
// runs that in a [session.Runner], and encodes the reply as a struct of package wire. So validation, defaults and
// permissions are the same in both protocols.
//
// An acquire that waits for a permit keeps its HTTP request open. This package calls that a long poll.
//
// No client can take what the others need. Package limit shares the connections, the long polls and the expensive reads
// (limits.go), and package bufferlimit the memory of unread responses. A request without a login never reaches the backend.
//
// In a graceful shutdown, call [Server.Drain] first, so that load balancers stop sending clients. Call
// [Server.Shutdown] last, so that metrics stay available until the end.
package httpapi
