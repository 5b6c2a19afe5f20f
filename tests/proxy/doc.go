// Package proxy tests "semctl proxy" as a process, in front of real servers. The details of HTTP are tested next to the
// code, in cmd/semctl/internal/proxy and client/semhttp.
//
// The test with the official OpenAI client needs Python, so it has the build tag "openai". Run it with `make test-proxy`.
package proxy
