package httpapi

import (
	"net/http"
	"net/http/httptest"
	"runtime/trace"
	"testing"
	"time"

	"github.com/semserver/semserver/internal/testing/testutil"
)

const gzipMagic = "\r\n\r\n\x1f\x8b"

func TestProfilesNeedTheAdminPermission(t *testing.T) {
	f := newFixture(t, users+"user most on >m ~* +@all -@admin\nuser root on >r +@admin\nuser profiler on >p +pprof\n")
	for _, name := range []string{"", "profile", "trace", "heap", "allocs", "goroutine"} {
		request := "GET /debug/pprof/" + name
		f.send(request).want(401)
		f.send(request, view).want(403, "NOPERM")
		f.send(request, "Authorization: Bearer most:m").want(403, "NOPERM")
	}
	f.send("GET /debug/pprof/", admin).want(200, "CPU profile")
	f.send("GET /debug/pprof/heap?gc=1", "Authorization: Bearer root:r").want(200, gzipMagic)
	f.send("GET /debug/pprof/goroutine?debug=2", "Authorization: Bearer profiler:p").want(200, "serveProfile")
}

func TestInvalidProfileRequests(t *testing.T) {
	f := newFixture(t, "")
	f.send("GET /debug/pprof/heap", "Host: evil.example").want(403, "--allow-host")
	f.send("GET /debug/pprof/cmdline").want(404)
	for _, request := range []string{"profile?seconds=0", "trace?seconds=121", "profile?seconds=x", "heap?seconds=1", "goroutine?debug=3"} {
		f.send("GET /debug/pprof/" + request).want(400)
	}
}

func TestOneRecordingAtATime(t *testing.T) {
	f := newFixture(t, "")
	running := f.send("GET /debug/pprof/trace?seconds=120")
	testutil.Until(t, "the trace starts", trace.IsEnabled)
	f.send("GET /debug/pprof/profile?seconds=1").want(503, "BUSY")
	f.send("GET /debug/pprof/allocs").want(200, gzipMagic)

	running.Close()

	testutil.Until(t, "the disconnect ends the recording", func() bool {
		status, _ := f.send("GET /debug/pprof/profile?seconds=1").read()
		return status == 200
	})
}

func TestRecordingOutlastsTheTimeouts(t *testing.T) {
	f := newUnconnectedFixture(t, "")
	f.api.http.ReadTimeout = 500 * time.Millisecond
	f.api.http.WriteTimeout = 500 * time.Millisecond
	f.listen()

	began := time.Now()
	f.send("GET /debug/pprof/profile?seconds=1").want(200, gzipMagic)
	if took := time.Since(began); took < time.Second {
		t.Errorf("the recording ended after %v", took)
	}
}

// Importing net/http/pprof anywhere would offer profiles to whoever serves the default mux.
func TestDefaultMuxHasNoProfiles(t *testing.T) {
	if _, pattern := http.DefaultServeMux.Handler(httptest.NewRequest(http.MethodGet, "/debug/pprof/", nil)); pattern != "" {
		t.Errorf("the default mux serves %s", pattern)
	}
}
