package proxy

import (
	"hash/maphash"
	"io"
	"net/http"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/semserver/semserver/cmd/semctl/internal/usage"
)

const (
	// rejectionMemory is how long the proxy does not ask a model that has rejected the option. It must try again some time,
	// because the 400 may have had another cause, and the streams are charged only by their size meanwhile.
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

// sendCompletion sends a request for an OpenAI completion. If that streams, and there is memory for its body, it asks for
// the usage on the caller's behalf.
func (s *sender) sendCompletion(r *http.Request, body *bodyCopy) (*http.Response, error) {
	whole, err := body.readWhole()
	if err != nil {
		return nil, err
	}

	edited, model := usage.Ask(whole)
	id := s.models.id(r.URL.Path, model)
	if edited == nil || s.models.rejects(id) {
		return s.send(r, body, s.pool.RoundTrip)
	}

	// This reads nothing from the copy, which therefore lasts until the response.
	resp, err := s.send(r, body, func(out *http.Request) (*http.Response, error) {
		out.Body = io.NopCloser(new(slices.Clone(edited)))
		out.ContentLength = 0
		for _, piece := range edited {
			out.ContentLength += int64(len(piece))
		}
		return s.pool.RoundTrip(out)
	})
	if err != nil {
		return nil, err
	}

	switch resp.StatusCode {
	case http.StatusBadRequest, http.StatusUnprocessableEntity:
		_ = resp.Body.Close() // the next response takes its place
		return s.sendWithoutOption(r, body, id)
	case http.StatusOK:
		s.models.noteAcceptance(id)
		exchangeOf(r).meter.askedForUsage = true
	}
	return resp, nil
}

// sendWithoutOption sends the caller's own body, after the upstream has rejected the edited one.
func (s *sender) sendWithoutOption(r *http.Request, body *bodyCopy, id modelID) (*http.Response, error) {
	exchangeOf(r).meter.connected.Store(false) // a rejected request costs nothing

	resp, err := s.sendAgain(r, body)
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
