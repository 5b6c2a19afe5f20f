package httpapi

import (
	"bytes"
	_ "embed"
	"errors"
	"io"
	"net/http"
	"net/url"
	"slices"
	"time"

	"github.com/semserver/semserver/internal/bufferlimit"
	"github.com/semserver/semserver/internal/limit"
	"github.com/semserver/semserver/internal/session"
	"github.com/semserver/semserver/semaphore"
)

//go:embed openapi.yaml
var openAPI string

// An operation implements one route of the API.
type operation func(*request) response

func (s *Server) apiRoutes() http.Handler {
	mux := http.NewServeMux()

	// Each route lists the query parameters that it accepts.
	route := func(pattern string, op operation, parameters ...string) {
		mux.Handle(pattern, s.handler(op, parameters))
	}
	route("PUT /v1/semaphores/{name}", create)
	route("DELETE /v1/semaphores/{name}", deleteSemaphore, "force")
	route("POST /v1/semaphores/{name}/acquire", acquire)
	route("POST /v1/semaphores/{name}/renew", renew)
	route("POST /v1/semaphores/{name}/release", release)
	route("POST /v1/semaphores/{name}/cancel", cancelWait)
	route("POST /v1/semaphores/{name}/resize", resize)
	route("POST /v1/semaphores/{name}/pause", pause)
	route("POST /v1/semaphores/{name}/groups", setGroup)
	route("GET /v1/whoami", s.whoAmI, "semaphore")
	route("GET /v1/health", s.getHealth)

	// The cache wraps the gate, so that a request that is answered from the cache does not wait for the gate.
	read := func(path string, gate *limit.Gate, op operation, parameters ...string) {
		route("GET "+path, s.cache.wrap(gated(gate, op)), append(parameters, "cached")...)
	}
	reads := limit.NewGate(maxConcurrentReads)
	read("/v1/semaphores", reads, listSemaphores, "match", "cursor", "count")
	read("/v1/semaphores/{name}", reads, getSemaphore)
	read("/v1/semaphores/{name}/holders", reads, listHolders, "match", "cursor", "count")
	read("/v1/semaphores/{name}/waiters", reads, listWaiters, "match", "cursor", "count")
	read("/v1/semaphores/{name}/groups", reads, listGroups, "match", "cursor", "count", "group")
	read("/v1/semaphores/{name}/overview", reads, getOverview, "count")

	// These reads need no backend, and have their own gate. Operators need them most when there is no leader, and the
	// other reads then fill their gate while they wait for one.
	localReads := limit.NewGate(maxConcurrentReads)
	read("/v1/nodes", localReads, s.listNodes)
	read("/v1/semaphores/{name}/history", localReads, s.getHistory)

	mux.HandleFunc("GET /v1/openapi.yaml", func(w http.ResponseWriter, _ *http.Request) {
		w.Header().Set("Content-Type", "application/yaml")
		_, _ = io.WriteString(w, openAPI) // fails only if the client is gone
	})
	mux.Handle("/", errorResponse(errNoRoute))
	return mux
}

// handler serves an operation that accepts the given query parameters.
func (s *Server) handler(op operation, parameters []string) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		req, err := s.parse(w, r, parameters)
		if err != nil {
			errorResponse(err).ServeHTTP(w, r)
			return
		}

		// net/http counts the write timeout from the start of the request, and a long poll can take longer than that.
		// So suspend the timeout during the operation, and restart it for the response.
		conn := connOf(r)
		conn.SetWriteDeadline(time.Time{})
		resp := op(req)
		conn.SetWriteDeadline(time.Now().Add(writeTimeout))

		// If the response cannot be sent, revoke any grant in it. The client does not know of the grant and would never
		// release it.
		resp.ServeHTTP(w, r)
		if err := http.NewResponseController(w).Flush(); err != nil {
			req.runner.RevokeGrants()
		}
	}
}

// request is an authenticated request to the API.
type request struct {
	*http.Request
	runner *session.Runner
	query  url.Values // has only parameters that the route accepts
	body   []byte
}

// parse reads and authenticates a request.
func (s *Server) parse(w http.ResponseWriter, r *http.Request, parameters []string) (*request, error) {
	// Read the body before the login. Otherwise a client could log in, delay its body, and still run the request after
	// a reload has removed its user.
	body, err := s.readBody(w, r)
	if err != nil {
		return nil, err
	}
	runner, err := s.admit(r)
	if err != nil {
		return nil, err
	}

	query, err := url.ParseQuery(r.URL.RawQuery)
	if err != nil {
		return nil, invalidf("invalid query: %v", err)
	}
	for name, values := range query {
		if !slices.Contains(parameters, name) {
			return nil, invalidf("unknown query parameter %.64q", name)
		}
		if len(values) > 1 {
			return nil, invalidf("query parameter %q is given twice", name)
		}
	}

	takesBody := r.Method == http.MethodPost || r.Method == http.MethodPut
	if len(body) > 0 && !takesBody {
		return nil, invalidf("%s takes no body", r.Method)
	}
	return &request{Request: r, runner: runner, query: query, body: body}, nil
}

// readBody reads the body to its end. net/http watches for a disconnect only after that, and a long poll must notice
// one.
func (s *Server) readBody(w http.ResponseWriter, r *http.Request) ([]byte, error) {
	// A client can hold back the end of a body, so a large one counts toward the buffer limit. That needs a login, or strangers
	// could get users disconnected.
	mayBeLarge := r.ContentLength < 0 || r.ContentLength > bufferlimit.Allowance
	var body bytes.Buffer
	if mayBeLarge {
		if _, err := s.admit(r); err != nil {
			return nil, err
		}
		account := connOf(r).account
		account.Set(maxRequestMemory)
		defer account.Set(0)
		body.Grow(maxBodyBytes + bytes.MinRead) // growing in steps would leave as much garbage again
	}

	_, err := body.ReadFrom(http.MaxBytesReader(w, r.Body, maxBodyBytes))
	if _, tooLong := errors.AsType[*http.MaxBytesError](err); tooLong {
		return nil, invalidf("the body is longer than %d bytes", maxBodyBytes)
	}
	if err != nil {
		return nil, invalidf("cannot read the body: %v", err)
	}
	return body.Bytes(), nil
}

// key returns the name of the semaphore in the path.
func (r *request) key() string { return r.PathValue("name") }

// do runs a command on the semaphore in the path.
func (r *request) do(command string, args ...string) semaphore.Reply {
	words := append([]string{command, r.key()}, args...)
	return r.runner.Run(r.Context(), words)[0]
}

// doWithBody is like do, but takes the arguments from the body.
func (r *request) doWithBody(command string, fields ...field) semaphore.Reply {
	args, err := arguments(r.body, fields)
	if err != nil {
		return semaphore.Reply{Err: err}
	}
	return r.do(command, args...)
}

// options converts the named query parameters to command options, such as "?count=5" to "count", "5". It skips those
// that are absent.
func (r *request) options(names ...string) []string {
	var args []string
	for _, name := range names {
		if r.query.Has(name) {
			args = append(args, name, r.query.Get(name))
		}
	}
	return args
}

// flag returns a boolean query parameter, or false if it is absent.
func (r *request) flag(name string) (bool, error) {
	if !r.query.Has(name) {
		return false, nil
	}
	value := r.query.Get(name)
	if value != "true" && value != "false" {
		return false, invalidf("query parameter %q must be true or false", name)
	}
	return value == "true", nil
}
