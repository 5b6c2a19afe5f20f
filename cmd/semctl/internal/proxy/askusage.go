package proxy

import (
	"bytes"
	"hash/maphash"
	"io"
	"net"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/semserver/semserver/cmd/semctl/internal/usage"
)

const (
	// rejectionMemory is how long the proxy does not ask a model that has rejected the option. It must try again some time,
	// because the 400 may have had another cause, and the streams are not charged in full meanwhile.
	rejectionMemory = 10 * time.Minute

	// maxModels limits the memory of a modelRecord, because callers choose the names.
	maxModels = 1024
)

// mayNeedUsageOption reports whether r may be a request for a stream that reports its usage only on demand, and may be edited.
func (s *sender) mayNeedUsageOption(r *http.Request) bool {
	path := strings.ToLower(strings.TrimRight(r.URL.Path, "/"))
	return s.config.CostFromUsage && isPost(r) && strings.HasSuffix(path, "/completions") && !isSigned(r)
}

// isSigned reports whether r has a digest or a signature that any edit of its body could break.
func isSigned(r *http.Request) bool {
	for _, name := range []string{"Content-Digest", "Repr-Digest", "Digest", "Content-Md5", "X-Amz-Content-Sha256", "Signature"} {
		_, inHeader := r.Header[name]
		_, inTrailer := r.Trailer[name]
		if inHeader || inTrailer {
			return true
		}
	}
	return strings.HasPrefix(r.Header.Get("Authorization"), "AWS4-")
}

// sendCompletion sends a request for an OpenAI completion. If that streams, it asks for the usage on the caller's behalf.
func (s *sender) sendCompletion(r *http.Request, body *bodyCopy) (*http.Response, error) {
	buffer := s.buffers.Get()
	start, isWhole, err := body.readAhead(buffer)
	s.buffers.Put(buffer)
	if err != nil {
		return nil, err
	}
	if !beginsObject(start) {
		return s.send(r, body, s.pool.RoundTrip)
	}

	// The transport reads the body, and so calls allow, on its own goroutine.
	var asked atomic.Pointer[completionID]
	allow := func(request usage.Request) bool {
		id := completionID{model: s.models.id(r.URL.Path, request.Model)}
		id.body = s.bodies.id(r.URL.Path, strconv.FormatUint(request.Digest, 16))
		isRetry := !isWhole && s.bodies.rejects(id.body) && !s.models.accepts(id.model)
		if asked.Load() == nil && !s.models.rejects(id.model) && !isRetry {
			asked.Store(&id)
		}
		return asked.Load() != nil
	}

	// The length comes first, but only the end of a body decides the edit. So edit a whole body once for a trial. Give any
	// other one room for the option, which spaces fill if it is not needed.
	length := r.ContentLength + int64(usage.MaxGrowth)
	if isWhole {
		length, _ = io.Copy(io.Discard, usage.Ask(&start, 0, allow)) // memory cannot fail
		if asked.Load() == nil {
			return s.send(r, body, s.pool.RoundTrip)
		}
		body.keepUntilDropped()
	}
	if r.ContentLength < 0 {
		length = r.ContentLength
	}

	resp, err := s.send(r, body, func(out *http.Request) (*http.Response, error) {
		out.Body = io.NopCloser(usage.Ask(out.Body, length, allow))
		out.ContentLength = length
		return s.pool.RoundTrip(out)
	})
	id := asked.Load()
	if err != nil || id == nil {
		return resp, err
	}

	isRejected := resp.StatusCode == http.StatusBadRequest || resp.StatusCode == http.StatusUnprocessableEntity
	if isRejected && isWhole {
		_ = resp.Body.Close() // the next response takes its place
		return s.sendWithoutOption(r, body, id.model)
	}
	if isRejected {
		// Only the caller can repeat this body. Its retry proves nothing about the model, because the headers may differ.
		s.bodies.noteRejection(id.body)
	}
	if isStream(resp) {
		s.models.noteAcceptance(id.model)
		exchangeOf(r).meter.askedForUsage = true
	}
	return resp, nil
}

// sendWithoutOption sends the caller's own body, after the upstream has rejected the edited one.
func (s *sender) sendWithoutOption(r *http.Request, body *bodyCopy, id modelID) (*http.Response, error) {
	exchangeOf(r).meter.connected.Store(false) // a rejected request costs nothing

	resp, err := s.sendAgain(r, body)
	if err == nil && isStream(resp) {
		s.models.noteRejection(id)
		s.warnings.Warn("the upstream rejects stream_options.include_usage, so a stream that reports no usage costs its estimate")
	}
	return resp, err
}

// beginsObject reports whether a body can be a JSON object. It is not if the caller has compressed it.
func beginsObject(body net.Buffers) bool {
	i := slices.IndexFunc(body, func(block []byte) bool { return len(bytes.TrimSpace(block)) > 0 })
	return i >= 0 && bytes.TrimSpace(body[i])[0] == '{'
}

// isStream reports whether a response is a successful stream of events.
func isStream(resp *http.Response) bool {
	return resp.StatusCode == http.StatusOK && usage.IsStream(resp.Header.Get("Content-Type"))
}

// hideUsage removes the chunk from a response that the proxy has asked for, and its caller has not.
func hideUsage(resp *http.Response) {
	if !exchangeOf(resp.Request).meter.askedForUsage {
		return
	}
	if encoding := resp.Header.Get("Content-Encoding"); encoding != "" && encoding != "identity" {
		return // the upstream has ignored Accept-Encoding
	}

	resp.Header.Del("Content-Length")
	resp.ContentLength = -1
	resp.Body = struct {
		io.Reader
		io.Closer
	}{usage.Hide(resp.Body), resp.Body}
}

// modelID is the hash of a model's name and of its path, where Azure has the name.
type modelID uint64

// completionID has the keys of a request in sender.models and sender.bodies.
type completionID struct{ model, body modelID }

// modelRecord remembers which models reject the option. One upstream can serve the models of several vendors, and one caller's
// choice must not stop the charging of all others. It is safe for concurrent use.
type modelRecord struct {
	seed maphash.Seed

	mu       sync.Mutex
	verdicts map[modelID]verdict // at most maxModels
}

type verdict struct {
	accepted   bool      // at least once; a later rejection is then about that request, and not about the model
	rejectedAt time.Time // zero if accepted is set
}

func newModelRecord() *modelRecord {
	return &modelRecord{seed: maphash.MakeSeed(), verdicts: map[modelID]verdict{}}
}

func (m *modelRecord) id(path, model string) modelID {
	return modelID(maphash.Comparable(m.seed, [2]string{path, model}))
}

func (m *modelRecord) rejects(id modelID) bool {
	m.mu.Lock()
	defer m.mu.Unlock()
	return time.Since(m.verdicts[id].rejectedAt) < rejectionMemory
}

func (m *modelRecord) accepts(id modelID) bool {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.verdicts[id].accepted
}

func (m *modelRecord) noteAcceptance(id modelID) { m.note(id, verdict{accepted: true}) }

func (m *modelRecord) noteRejection(id modelID) { m.note(id, verdict{rejectedAt: time.Now()}) }

func (m *modelRecord) note(id modelID, v verdict) {
	m.mu.Lock()
	defer m.mu.Unlock()

	old, known := m.verdicts[id]
	if old.accepted {
		return
	}
	if !known && len(m.verdicts) == maxModels {
		clear(m.verdicts)
	}
	m.verdicts[id] = v
}
