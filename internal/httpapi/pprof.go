package httpapi

import (
	"cmp"
	"io"
	"net/http"
	"runtime"
	"runtime/pprof"
	"runtime/trace"
	"strconv"
	"time"

	"github.com/semserver/semserver/internal/command"
	"github.com/semserver/semserver/semaphore"
)

// maxRecording limits a CPU profile or a trace, which slow the server down while they run.
const maxRecording = 2 * time.Minute

const profileIndex = `profile?seconds=30   CPU profile
trace?seconds=1      execution trace
heap                 memory in use; gc=1 collects the garbage first
allocs               all allocations since the start
goroutine            stacks of all goroutines; debug=1 or debug=2 for text
`

var (
	errNoProfile = semaphore.Errorf("NOROUTE", "no such profile; see /debug/pprof/")
	errRecording = semaphore.Errorf(semaphore.CodeBusy, "another CPU profile or trace is running")
)

// profiler serves Go's profiles at the paths of net/http/pprof. That package is not used, because it serves the command
// line, which may contain a password, records for any duration, and registers itself on http.DefaultServeMux.
type profiler struct {
	// Each channel has one element while a request of its kind runs.
	recording chan struct{} // a CPU profile or a trace
	dumping   chan struct{} // any other profile
}

// A profileHandler writes a profile to w. It returns an error only before it has written anything.
type profileHandler func(w io.Writer, r *request) error

func (s *Server) profileRoutes() http.Handler {
	p := &profiler{recording: make(chan struct{}, 1), dumping: make(chan struct{}, 1)}

	mux := http.NewServeMux()
	route := func(name string, h profileHandler, parameters ...string) {
		mux.HandleFunc("GET /debug/pprof/"+name, func(w http.ResponseWriter, r *http.Request) {
			if err := s.serveProfile(w, r, h, parameters); err != nil {
				errorResponse(err).ServeHTTP(w, r)
			}
		})
	}
	route("{$}", writeProfileIndex)
	route("profile", p.record(pprof.StartCPUProfile, pprof.StopCPUProfile, "30"), "seconds")
	route("trace", p.record(trace.Start, trace.Stop, "1"), "seconds")
	route("heap", p.dump("heap"), "debug", "gc")
	route("allocs", p.dump("allocs"), "debug")
	route("goroutine", p.dump("goroutine"), "debug")
	mux.Handle("/", errorResponse(errNoProfile))
	return mux
}

func (s *Server) serveProfile(w http.ResponseWriter, r *http.Request, h profileHandler, parameters []string) error {
	req, err := s.parse(w, r, parameters)
	if err != nil {
		return err
	}
	if user := req.runner.User(); !user.CanRun(command.PermissionProfile) {
		return semaphore.Errorf("NOPERM", "user %s has no permission to read profiles; add +@admin or +%s", user.Name, command.PermissionProfile)
	}

	w.Header().Set("Cache-Control", "no-store")
	return h(timedWriter{w: w, conn: connOf(r)}, req)
}

func writeProfileIndex(w io.Writer, _ *request) error {
	_, _ = io.WriteString(w, profileIndex) // fails only if the client is gone
	return nil
}

// record returns a handler that records for the requested time, or until the client disconnects.
func (p *profiler) record(start func(io.Writer) error, stop func(), defaultSeconds string) profileHandler {
	return func(w io.Writer, r *request) error {
		const maxSeconds = int(maxRecording / time.Second)
		seconds, err := strconv.Atoi(cmp.Or(r.query.Get("seconds"), defaultSeconds))
		if err != nil || seconds < 1 || seconds > maxSeconds {
			return invalidf("seconds must be an integer from 1 to %d", maxSeconds)
		}

		select {
		case p.recording <- struct{}{}:
			defer func() { <-p.recording }()
		default:
			return errRecording
		}

		if err := start(w); err != nil {
			return errRecording // the runtime has no other reason
		}
		defer stop() // waits for the last write

		select {
		case <-time.After(time.Duration(seconds) * time.Second):
		case <-r.Context().Done():
		}
		return nil
	}
}

// dump returns a handler for a profile that the runtime always collects. Requests run one at a time, because each one copies
// the whole profile.
func (p *profiler) dump(name string) profileHandler {
	return func(w io.Writer, r *request) error {
		debug, err := strconv.Atoi(cmp.Or(r.query.Get("debug"), "0"))
		if err != nil || debug < 0 || debug > 2 {
			return invalidf("debug must be 0, 1 or 2")
		}

		select {
		case p.dumping <- struct{}{}:
			defer func() { <-p.dumping }()
		case <-r.Context().Done():
			return nil
		}

		if r.query.Get("gc") == "1" {
			runtime.GC()
		}
		_ = pprof.Lookup(name).WriteTo(w, debug) // fails only if the client is gone
		return nil
	}
}

// timedWriter applies the write timeout to each write. net/http counts it from the start of the request, and a recording
// can take longer than that.
type timedWriter struct {
	w    io.Writer
	conn *conn
}

func (t timedWriter) Write(p []byte) (int, error) {
	t.conn.SetWriteDeadline(time.Now().Add(writeTimeout))
	return t.w.Write(p)
}
