package proxy

import (
	"hash/maphash"
	"io"
	"net/http"
	"strings"
	"sync"
	"time"

	"github.com/semserver/semserver/client/semhttp"
	"github.com/semserver/semserver/cmd/semctl/internal/usage"
)

const (
	// rejectionMemory is how long the proxy does not ask a model that has rejected the option. It must try again some time,
	// because the 400 may have had another cause, and the streams are charged only by their size meanwhile.
	rejectionMemory = 10 * time.Minute

	// maxModels limits the memory of a modelRecord, because callers choose the names.
	maxModels = 1024
)

// editFor returns how to ask for the usage of a call, or nil if it needs no such edit or cannot have one.
func editFor(r *http.Request) *usage.Edit {
	body := semhttp.PeekBody(r)
	path := strings.ToLower(strings.TrimRight(r.URL.Path, "/"))
	if body == nil || !strings.HasSuffix(path, "/completions") || isSigned(r) {
		return nil
	}
	return usage.Ask(body)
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

// sendEdited sends a request for an OpenAI stream, and asks for the usage on the caller's behalf.
func (s *sender) sendEdited(r *http.Request, body *bodyCopy, edit *usage.Edit) (*http.Response, error) {
	meter := &exchangeOf(r).meter
	id := s.models.id(r.URL.Path, edit.Model)
	if s.models.rejects(id) {
		return s.send(r, body, s.pool.RoundTrip)
	}

	body.pinned = true
	resp, err := s.send(r, body, func(out *http.Request) (*http.Response, error) {
		out.Body = io.NopCloser(edit.Apply(out.Body))
		if out.ContentLength > 0 {
			out.ContentLength += edit.Growth()
		}
		return s.pool.RoundTrip(out)
	})
	if err != nil {
		return nil, err
	}
	if resp.StatusCode == http.StatusOK {
		s.models.noteAcceptance(id)
		meter.askedForUsage = true
	}
	if resp.StatusCode != http.StatusBadRequest && resp.StatusCode != http.StatusUnprocessableEntity {
		return resp, nil
	}

	// Without a copy, only the caller can repeat the request. It must not meet the same rejection then.
	if !body.isIntact() {
		s.models.noteRejection(id)
		return resp, nil
	}
	_ = resp.Body.Close()        // the next response takes its place
	meter.connected.Store(false) // a rejected request costs nothing

	resp, err = s.sendAgain(r, body)
	if err == nil && resp.StatusCode == http.StatusOK {
		s.models.noteRejection(id)
		s.warnings.Warn("the upstream rejects stream_options.include_usage, so a stream that reports no usage is charged by the size of its text")
	}
	return resp, err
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

// modelRecord remembers which models reject the option. One upstream can serve the models of several vendors, and one caller's
// choice must not stop the charging of all others. It is safe for concurrent use.
type modelRecord struct {
	seed maphash.Seed

	// rejectedAt has at most maxModels. The zero time means that the model has accepted the option. A later rejection is
	// then about that request, and not about the model.
	mu         sync.Mutex
	rejectedAt map[modelID]time.Time
}

func newModelRecord() *modelRecord {
	return &modelRecord{seed: maphash.MakeSeed(), rejectedAt: map[modelID]time.Time{}}
}

func (m *modelRecord) id(path, model string) modelID {
	return modelID(maphash.Comparable(m.seed, [2]string{path, model}))
}

func (m *modelRecord) rejects(id modelID) bool {
	m.mu.Lock()
	defer m.mu.Unlock()
	return time.Since(m.rejectedAt[id]) < rejectionMemory
}

func (m *modelRecord) noteAcceptance(id modelID) { m.note(id, time.Time{}) }

func (m *modelRecord) noteRejection(id modelID) { m.note(id, time.Now()) }

func (m *modelRecord) note(id modelID, rejectedAt time.Time) {
	m.mu.Lock()
	defer m.mu.Unlock()

	old, known := m.rejectedAt[id]
	if known && old.IsZero() {
		return
	}
	if !known && len(m.rejectedAt) == maxModels {
		clear(m.rejectedAt)
	}
	m.rejectedAt[id] = rejectedAt
}
