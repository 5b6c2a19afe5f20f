package httpapi

import (
	_ "embed"
	"encoding/json"
	"io"
	"net/http"
	"net/url"
	"slices"
	"strconv"
	"time"

	"github.com/semserver/semserver/semaphore"
	"github.com/semserver/semserver/server"
)

//go:embed openapi.yaml
var openAPI string

// request is an authenticated request to the API.
type request struct {
	*http.Request
	session *server.Session
	query   url.Values
	body    []byte
}

// An operation returns a value for newResponse.
type operation func(*request) (any, error)

func (s *Server) apiRoutes() http.Handler {
	mux := http.NewServeMux()
	route := func(pattern string, op operation, parameters ...string) {
		mux.Handle(pattern, s.handler(op, parameters))
	}
	read := func(path string, op operation, parameters ...string) {
		route("GET "+path, s.cache.wrap(op), append(parameters, "cached")...)
	}
	const semaphorePath = "/v1/semaphores/{key}"
	holder, token := field{"holder", "", text}, field{"token", "TOKEN", integer}
	owner := field{"owner", "OWNER", text}
	lease, persist := field{"lease_ms", "LEASE", integer}, field{"persist", "PERSIST", boolean}
	maxWaiters := field{"max_waiters", "MAXWAITERS", integer}
	settings := []field{
		{"capacity", "", integer}, lease, {"max_lease_ms", "MAXLEASE", integer}, {"max_hold_ms", "MAXHOLD", integer},
		{"quarantine_ms", "QUARANTINE", integer}, {"idle_ms", "IDLE", integer}, {"group_limit", "GROUPLIMIT", integer},
		maxWaiters, {"rate", "RATE", rate},
	}

	route("POST "+semaphorePath+"/acquire", s.longPoll(command("SEM.ACQUIRE", renderGranted, []field{
		{"holder", "HOLDER", text}, {"permits", "PERMITS", integer}, lease, persist, {"wait_ms", "WAIT", integer},
		{"capacity", "CAPACITY", integer}, {"label", "LABEL", text}, {"fresh", "FRESH", boolean},
		{"group", "GROUP", text}, {"priority_ms", "PRIORITY", integer}, maxWaiters, owner,
	})))
	route("POST "+semaphorePath+"/renew", command("SEM.RENEW", renderRenewed, []field{holder, token, lease, persist}))
	route("POST "+semaphorePath+"/release", command("SEM.RELEASE", renderBool("released"), []field{holder, token, owner}))
	route("POST "+semaphorePath+"/cancel", command("SEM.CANCEL", renderBool("canceled"), []field{holder, owner}))
	route("POST "+semaphorePath+"/resize", command("SEM.RESIZE", renderResized, settings))
	route("POST "+semaphorePath+"/pause", command("SEM.PAUSE", renderPaused, []field{{"duration_ms", "", integer}}))
	route("POST "+semaphorePath+"/groups", command("SEM.GROUP", noContent, []field{
		{"group", "", text}, {"reset", "RESET", boolean}, {"limit", "LIMIT", integer}, {"weight", "WEIGHT", integer},
	}))
	route("PUT "+semaphorePath, command("SEM.CREATE", noContent, slices.Concat(settings, []field{
		{"min_token", "MINTOKEN", integer}, {"if_absent", "IFABSENT", boolean},
	})))
	route("DELETE "+semaphorePath, deleteSemaphore, "force")

	read("/v1/semaphores", s.reads.wrap(listSemaphores), "match", "cursor", "count")
	read(semaphorePath, s.reads.wrap(command("SEM.INFO", renderInfo, nil)))
	read(semaphorePath+"/holders", s.reads.wrap(listing("holders")), "cursor", "count")
	read(semaphorePath+"/waiters", s.reads.wrap(listing("waiters")), "cursor", "count")
	read(semaphorePath+"/groups", s.reads.wrap(listing("groups")), "cursor", "count")
	read(semaphorePath+"/overview", s.reads.wrap(overview), "count")
	read("/v1/nodes", newLimiter().wrap(listNodes)) // must not queue behind reads that wait for a leader
	route("GET /v1/whoami", s.whoAmI, "key")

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
		connOf(r).SetWriteDeadline(time.Time{}) // a long poll can outlast the timeout
		response := newResponse(op(req))
		connOf(r).SetWriteDeadline(time.Now().Add(writeTimeout))
		response.ServeHTTP(w, r)
		if http.NewResponseController(w).Flush() != nil {
			req.session.RevokeGrants()
		}
	}
}

func (s *Server) parse(w http.ResponseWriter, r *http.Request, parameters []string) (*request, error) {
	body, err := readBody(w, r) // before the login, because the users can change while the body arrives
	if err != nil {
		return nil, err
	}
	session, err := s.admit(r)
	if err != nil {
		return nil, err
	}
	query, err := url.ParseQuery(r.URL.RawQuery)
	if err != nil {
		return nil, invalidf("invalid query: %v", err)
	}
	for name := range query {
		if !slices.Contains(parameters, name) {
			return nil, invalidf("unknown query parameter %.64q", name)
		}
	}
	if len(body) > 0 && r.Method != http.MethodPost && r.Method != http.MethodPut {
		return nil, invalidf("%s takes no body", r.Method)
	}
	return &request{r, session, query, body}, nil
}

// do runs a command on the semaphore in the request's path.
func (r *request) do(name string, args ...string) semaphore.Reply {
	return r.session.Do(r.Context(), append([]string{name, r.PathValue("key")}, args...))[0]
}

// options returns the given query parameters as the command options of the same name.
func (r *request) options(names ...string) (args []string) {
	for _, name := range names {
		if r.query.Has(name) {
			args = append(args, name, r.query.Get(name))
		}
	}
	return args
}

// flag returns a boolean query parameter.
func (r *request) flag(name string) (bool, error) {
	value := r.query.Get(name)
	if r.query.Has(name) && value != "true" && value != "false" {
		return false, invalidf("query parameter %q must be true or false", name)
	}
	return value == "true", nil
}

// command returns an operation that runs one command with arguments from the body.
func command(name string, render renderer, fields []field) operation {
	return func(r *request) (any, error) {
		args, err := arguments(r.body, fields)
		if err != nil {
			return nil, err
		}
		reply := r.do(name, args...)
		if reply.Err != nil {
			return nil, reply.Err
		}
		return render(reply)
	}
}

// longPoll pins the connection of an acquire that may wait.
func (s *Server) longPoll(acquire operation) operation {
	return func(r *request) (any, error) {
		var body map[string]json.RawMessage
		_ = json.Unmarshal(r.body, &body) // acquire rejects an invalid body
		if wait, _ := strconv.ParseInt(string(body["wait_ms"]), 10, 64); wait > 0 {
			if !s.conns.pin(connOf(r.Request)) {
				return nil, errTooManyPolls
			}
			defer s.conns.unpin(connOf(r.Request))
		}
		return acquire(r)
	}
}

func deleteSemaphore(r *request) (any, error) {
	force, err := r.flag("force")
	if err != nil {
		return nil, err
	}
	var args []string
	if force {
		args = []string{"FORCE"}
	}
	reply := r.do("SEM.DELETE", args...)
	return object{"deleted": reply.Value == semaphore.Number(1)}, reply.Err
}
