// Package proxy implements "semctl proxy": a reverse proxy that forwards a request only while it holds a permit.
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
//	settle.go    what a request costs: nothing, the usage in its response, or the estimate
//	askusage.go  the option without which OpenAI's streams report no usage
//	pause.go     the pause that an upstream asks for with a 429
//	conn.go      the callers' connections: their number, how they end, and a timeout for a caller that stops reading
//	body.go      the callers' bodies: a timeout for a caller that stops sending
//	serve.go     listening and draining
//	ready.go     whether acquires can succeed
//	monitor.go   probes and metrics
//
// The proxy has one upstream. Routing, retries, logins and parsing of requests are a gateway's job.
// Asking for the usage is the one exception.
//
// docs/guides/limit-http.md shows how to use the proxy. The sections below state its rules for the rarer cases.
//
// # Headers from the caller
//
// A group's name can have 1,024 bytes. Without the header and without --group, a request is in the group "". With
// --group-header Host, "Acme.example:80" and "acme.example" are the same group. With Authorization, so are "Bearer KEY"
// and "KEY". In any other header, each spelling is another group.
//
// # Headers for the upstream
//
// Sem-Token has the fencing token, and Sem-Slot the slot. With --permits, Sem-Slots has all slots, such as "0,2-4". With
// several semaphores, the second one's token is in Sem-Token-2. The proxy removes every incoming header that starts with
// "Sem-".
//
// An http:// upstream is usually the user's own service, so it gets the caller's Host and the X-Forwarded-* headers. An
// https:// upstream is usually a vendor, so it gets its own name as Host. --host-header overrides this.
//
// The proxy honors HTTPS_PROXY for an https:// upstream. It reads --upstream-ca only when it starts. So before the
// upstream changes its CA, add the new one to that file, and restart the proxy.
//
// # Paths and redirects
//
// With --upstream http://app:8000/v1, a request for /jobs goes to /v1/jobs. Callers cannot leave /v1: a path with ".."
// gets 400, and a redirect to another part of the upstream becomes a 502.
//
// A caller that follows a redirect to the upstream's own address would bypass the proxy. So the proxy rewrites such a
// redirect to a path. It does not change URLs in bodies.
//
// # Pauses and early rejections
//
// With --capacity, the proxy creates its semaphore at startup, and again whenever it is missing.
//
// --pause-on-429 group pauses only the group of the request. With several --sem, either kind of pause applies only to the
// last semaphore. "semctl pause NAME 0" ends a pause early.
//
// If a pause, a rate or a budget will outlast --wait, the proxy answers 429 almost at once. For that, its login needs
// +sem.info and +sem.groups. A request that already waits learns of its group's pause or debt within five seconds.
//
// If a budget is spent while calls still run, a new request waits, because those calls may cost less than estimated. If
// they outlast --wait, or the queue is full, the request gets a 429 whose Retry-After ignores that refund.
//
// A Retry-After of over two minutes comes with "X-Should-Retry: false". Some libraries of OpenAI and Anthropic would
// otherwise sleep for hours.
//
// # Repeated requests
//
// Under one permit, the upstream works on a request at most twice. The proxy repeats no request whose caller has hung up.
//
//   - If the upstream refuses a request unseen, as nginx does with HTTP/2's GOAWAY, the proxy sends it again, up to 20
//     times. A refused request does not count as work.
//   - If it drops a repeatable request, such as a GET without a body, on a reused connection, the proxy sends it once
//     more on a new one. So it does if HTTP/2 resets a GET or HEAD without a body with PROTOCOL_ERROR.
//   - If it rejects the option that asks for the usage, the proxy sends the caller's own body on a new connection.
//   - If it drops any other request, the proxy answers 502, because the upstream may have done the work.
//
// An HTTP/1.1 upstream also drops a request if it closes an idle connection just as that arrives. So the proxy closes
// idle connections first, after 4 seconds.
//
// # Usage of OpenAI's streams
//
// A streamed completion reports its tokens only if the request has "stream_options": {"include_usage": true}. With
// --cost-from-usage, the proxy adds that option to a POST whose path ends in /completions, and whose "stream" is the JSON
// value true. The option causes a last chunk with empty "choices". The proxy removes that chunk, unless the caller has
// set the option itself. If a service also streams for 1 or "true", such a stream costs its estimate.
//
// Some vendors answer the option with 400 or 422. The proxy then sends the caller's own body. If that works, it logs a
// warning, and leaves the requests for that model unchanged for 10 minutes. Their streams cost the estimate, unless they
// report a usage anyway. A model that has accepted the option once is always asked.
//
// The proxy edits neither a compressed body nor a signed one. A request counts as signed if it has Content-Digest,
// Repr-Digest, Digest, Content-MD5, X-Amz-Content-Sha256, Signature, or an Authorization that begins with "AWS4-". The
// proxy verifies none of these, so any caller can add one, and pay only the estimate.
//
// If the proxy has no memory for a copy of a body, it still adds the option, but passes on a 400 or 422. If the caller
// sends the same body again within 10 minutes, the proxy leaves the option out, unless the model has ever accepted it. A
// body without a copy may change in its white space, and grow by up to 40 bytes, even if it does not stream.
//
// The warning about a missing usage appears at most once a minute.
//
// # A limit on the time to hold
//
// When a request reaches MAXHOLD, its permit is released, possibly without a quarantine, although the upstream may still
// be working. If MAXHOLD is lowered below the age of a request that awaits its response, the proxy cancels the request
// but lets its lease expire, so the quarantine applies. With --on-hangup cancel, it releases the permit at once.
//
// # Memory
//
// The proxy reads up to 8 MiB of a body before it asks for a permit, so that a slow upload does not hold one. It forwards
// the rest after the grant.
//
// All bodies share --max-buffer-bytes, and each counts until the proxy has sent or dropped it. When that memory is full,
// a new request with a body gets a 429, unless a permit is free at once. One group can use about half of the memory, so
// that others can still queue. If the upstream is slow to read large bodies, the limit needs room for the running
// requests too.
//
// To repeat a request over HTTP/2, the proxy keeps a copy of its body for up to 5 seconds after sending it. If it has
// asked for the usage, it keeps the copy until the response begins. The copies of bodies over 32 KiB share another
// quarter of --max-buffer-bytes, and each gets at most half of what is free. If a refused request has no copy, its caller
// gets a 502, and pays nothing.
package proxy
