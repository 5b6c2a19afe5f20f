package proxy

import (
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"
)

const (
	chatPath   = "/v1/chat/completions"
	firstChunk = `data: {"choices":[{"delta":{"content":"Hi"}}]}` + "\n\n"
	usageChunk = `data: {"choices":[],"usage":{"total_tokens":42}}` + "\n\n"
	lastChunk  = "data: [DONE]\n\n"
)

// vendor is an upstream whose streams have a usage only on request. The model "strict" rejects that request, and the model
// "unknown" rejects all.
type vendor struct {
	rejection int // the status of those

	mu     sync.Mutex
	bodies []string
}

func (v *vendor) serve(w http.ResponseWriter, r *http.Request) {
	body, _ := io.ReadAll(r.Body)
	v.mu.Lock()
	v.bodies = append(v.bodies, string(body))
	v.mu.Unlock()

	var request struct {
		Model   string
		Stream  bool
		Options struct {
			IncludeUsage bool `json:"include_usage"`
		} `json:"stream_options"`
	}
	err := json.Unmarshal(body, &request)
	switch {
	case err != nil, request.Model == "unknown", request.Model == "strict" && request.Options.IncludeUsage:
		http.Error(w, fmt.Sprint("rejected with option: ", request.Options.IncludeUsage), v.rejection)
	case !request.Stream:
		answer(200, "application/json", usageOf42)(w, r)
	case request.Options.IncludeUsage:
		answer(200, "text/event-stream", firstChunk+usageChunk+lastChunk)(w, r)
	default:
		answer(200, "text/event-stream", firstChunk+lastChunk)(w, r)
	}
}

// takeBodies returns the bodies that have arrived since its last call.
func (v *vendor) takeBodies() []string {
	v.mu.Lock()
	defer v.mu.Unlock()
	bodies := v.bodies
	v.bodies = nil
	return bodies
}

func chat(model string) string { return fmt.Sprintf(`{"model": %q, "stream": true}`, model) }

func TestStreamIsChargedItsUsageAlthoughTheCallerHasNotAskedForIt(t *testing.T) {
	prompt := `"messages":"` + strings.Repeat("the ", 100_000) + `"`
	tests := []struct {
		name, path, body string
		buffer           int64
		response         string
		cost             int64
		unchanged        bool
	}{
		{"default", chatPath, chat("m"), 1 << 20, firstChunk + lastChunk, 42, false},
		{"old API", "/v1/completions", chat("m"), 1 << 20, firstChunk + lastChunk, 42, false},
		{"long prompt", chatPath, `{` + prompt + `,"stream":true}`, 64 << 20, firstChunk + lastChunk, 42, false},
		{"no room for a copy", chatPath, `{` + prompt + `,"stream":true}`, 1 << 20, firstChunk + lastChunk, 42, false},
		{"no room for the body", chatPath, `{` + prompt + `,"stream":true}`, 1, firstChunk + lastChunk, 100_003, true},
		{"no room and no stream", chatPath, `{` + prompt + `}`, 1, usageOf42, 42, true},

		{"caller asks", chatPath, `{"stream_options":{"include_usage":true},"stream":true}`, 1 << 20, firstChunk + usageChunk + lastChunk, 42, true},
		{"no stream", chatPath, `{` + prompt + `}`, 64 << 20, usageOf42, 42, true},
		{"other API", "/v1/messages", chat("m"), 1 << 20, firstChunk + lastChunk, estimate, true},
	}
	for _, test := range tests {
		t.Run(test.name, func(t *testing.T) {
			v := &vendor{rejection: http.StatusBadRequest}
			f := start(t, v.serve, withEstimate, withUsage, func(c *Config) { c.MaxBufferBytes = test.buffer })
			f.setBudget(500_000)

			withLength := func() *conn { return f.post(test.path, test.body) }
			inChunks := func() *conn {
				return f.send("POST "+test.path, "Transfer-Encoding: chunked").write(fmt.Sprintf("%x\r\n%s\r\n0\r\n\r\n", len(test.body), test.body))
			}
			for i, send := range []func() *conn{withLength, inChunks} {
				if got := string(must(io.ReadAll(send().response().Body))); got != test.response {
					t.Errorf("got %q, want %q", got, test.response)
				}
				f.wantCost(int64(i+1), int64(i+1)*test.cost)
				if got := v.takeBodies(); len(got) != 1 || (test.unchanged && got[0] != test.body) {
					t.Errorf("the upstream got %.100q", got)
				}
			}
		})
	}
}

func TestBodyIsUnchangedWithoutCostFromUsage(t *testing.T) {
	start(t, describe).post(chatPath, chat("m")).want(http.StatusOK, chat("m"))
}

func TestSignedBodyIsUnchanged(t *testing.T) {
	v := &vendor{}
	f := start(t, v.serve, withUsage)

	for header, isSigned := range map[string]bool{
		"Content-Digest: sha-256=:x:":                  true,
		"Repr-Digest: sha-256=:x:":                     true,
		"Digest: sha-256=x":                            true,
		"Content-MD5: x":                               true,
		"x-amz-content-sha256: x":                      true,
		"Signature: sig=:x:":                           true,
		"Authorization: AWS4-HMAC-SHA256 Credential=x": true,
		"Authorization: Bearer AWS4-x":                 false,
	} {
		f.post(chatPath, chat("m"), header).want(http.StatusOK, "")
		if got := v.takeBodies(); slices.Equal(got, []string{chat("m")}) != isSigned {
			t.Errorf("with %s, the upstream got %q", header, got)
		}
	}

	c := f.send("POST "+chatPath, "Transfer-Encoding: chunked", "Trailer: Content-Digest")
	c.write(fmt.Sprintf("%x\r\n%s\r\n0\r\nContent-Digest: sha-256=:x:\r\n\r\n", len(chat("m")), chat("m"))).want(http.StatusOK, "")
	if got := v.takeBodies(); !slices.Equal(got, []string{chat("m")}) {
		t.Errorf("with a digest in the trailer, the upstream got %q", got)
	}
}

func TestEditedStreamPassesUnbuffered(t *testing.T) {
	f := start(t, func(w http.ResponseWriter, r *http.Request) {
		answer(200, "text/event-stream", firstChunk)(w, r)
		w.(http.Flusher).Flush()
		<-r.Context().Done()
	}, withUsage)

	wantNext(t, f.post(chatPath, chat("m")).response().Body, firstChunk)
}

func TestEditedBodyIsRepeatedAfterGoAway(t *testing.T) {
	upstream := &scriptedHTTP2{script: []reaction{goAway, echoBody}}
	f := start(t, describe, upstream.start(t), withUsage)

	f.post(chatPath, `{"stream":true}`).want(http.StatusOK, `{"stream":true,"stream_options":{"include_usage":true}}`)
}

func TestVendorThatRejectsTheOptionGetsTheCallersOwnBody(t *testing.T) {
	for status, http2 := range map[int]bool{http.StatusBadRequest: false, http.StatusUnprocessableEntity: true} {
		t.Run(fmt.Sprint(status), func(t *testing.T) {
			v := &vendor{rejection: status}
			server := httptest.NewUnstartedServer(http.HandlerFunc(v.serve))
			server.EnableHTTP2 = http2
			server.StartTLS()
			t.Cleanup(server.Close)
			f := start(t, describe, useTLSUpstream(server), withEstimate, withUsage)
			f.setBudget(50_000)
			wantSends := func(model string, want int) {
				t.Helper()
				if got := v.takeBodies(); len(got) != want || slices.Index(got, chat(model)) != want-1 {
					t.Errorf("the upstream got %q, want %d bodies with the caller's own as the last", got, want)
				}
			}

			// A mistake of the caller teaches the proxy nothing.
			for range 2 {
				f.post(chatPath, chat("unknown")).want(status, "rejected with option: false")
				wantSends("unknown", 2)
			}
			f.wantCost(2, 0)

			for _, sends := range []int{2, 1} {
				f.post(chatPath, chat("strict")).want(http.StatusOK, firstChunk+lastChunk)
				wantSends("strict", sends)
			}
			f.wantCost(4, 2*estimate)
			if f.log.Count("rejects stream_options") != 1 {
				t.Errorf("the log does not tell:\n%s", &f.log)
			}

			f.post(chatPath, chat("other")).want(http.StatusOK, firstChunk+lastChunk)
			f.wantCost(5, 2*estimate+42)
		})
	}
}

func TestRetryOfARejectedBodyWithoutACopySucceeds(t *testing.T) {
	v := &vendor{rejection: http.StatusUnprocessableEntity}
	f := start(t, v.serve, withUsage, func(c *Config) { c.MaxBufferBytes = 1 << 20 })
	large := fmt.Sprintf(`{"model":"strict","messages":%q,"stream":true}`, strings.Repeat("the ", 100_000))

	f.post(chatPath, large).want(v.rejection, "rejected with option: true")
	f.post(chatPath, large).want(http.StatusOK, firstChunk+lastChunk)
}

func TestChunkIsHiddenInAStreamWithoutContentType(t *testing.T) {
	f := start(t, answer(200, "", firstChunk+usageChunk+lastChunk), withEstimate, withUsage)
	f.setBudget(50_000)

	f.post(chatPath, chat("m")).want(http.StatusOK, firstChunk+lastChunk)
	f.wantCost(1, 42)
}

func TestOneRejectionCannotEndTheChargingForGood(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		models := newModelRecord()
		id := models.id(chatPath, "m")

		models.noteRejection(id)
		time.Sleep(rejectionMemory)
		if models.rejects(id) {
			t.Error("the rejection has not expired")
		}

		models.noteAcceptance(id)
		models.noteRejection(id)
		if models.rejects(id) {
			t.Error("a model that has accepted the option is no longer asked")
		}
	})
}
