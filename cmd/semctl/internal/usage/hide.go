package usage

import (
	"bytes"
	"encoding/json"
	"io"
)

// Hide returns a stream of events without the chunk that Ask has caused. That chunk has a usage and no choices, so a caller
// that does not expect it fails at choices[0]. Hide delays a line until it is complete.
func Hide(stream io.Reader) io.Reader { return &hider{stream: stream} }

type hider struct {
	stream io.Reader
	out    bytes.Buffer // passed, but not yet read
	err    error        // with which stream has ended

	// held has the lines that name the current event, if any, and then the current line. It has at most maxObjectBytes
	// between reads.
	held      []byte
	lineStart int  // in held
	tooLong   bool // the start of the current line has already passed
	hidden    bool // the previous line was the chunk, so an empty one would end its event
}

func (h *hider) Read(p []byte) (int, error) {
	for h.out.Len() == 0 && h.err == nil && len(p) > 0 {
		var n int
		n, h.err = h.stream.Read(p)
		for piece := range bytes.Lines(p[:n]) {
			h.add(piece)
		}
		if h.err != nil {
			h.pass()
		}
	}
	if h.out.Len() == 0 {
		return 0, h.err
	}
	return h.out.Read(p)
}

// add handles a line or a part of one.
func (h *hider) add(piece []byte) {
	h.held = append(h.held, piece...)
	isComplete := piece[len(piece)-1] == '\n'

	if h.tooLong || len(h.held) > maxObjectBytes {
		h.pass()
		h.tooLong = !isComplete
		h.hidden = false
		return
	}
	if !isComplete {
		return
	}

	line := bytes.TrimSpace(h.held[h.lineStart:])
	endsHiddenEvent := h.hidden && len(line) == 0
	h.hidden = isUsageChunk(line)
	switch {
	case h.hidden, endsHiddenEvent:
		h.discard()
	case bytes.HasPrefix(line, []byte("event:")), bytes.HasPrefix(line, []byte("id:")):
		h.lineStart = len(h.held)
	default:
		h.pass()
	}
}

func (h *hider) pass() {
	h.out.Write(h.held)
	h.discard()
}

func (h *hider) discard() {
	h.held = h.held[:0]
	h.lineStart = 0
}

// isUsageChunk reports whether a line has a usage, and nothing that the caller would miss.
func isUsageChunk(line []byte) bool {
	data, isData := bytes.CutPrefix(line, []byte("data:"))
	if !isData || !bytes.Contains(data, []byte(`_tokens"`)) {
		return false
	}

	var chunk struct {
		Choices []struct{} `json:"choices"`
		Usage   *struct{}  `json:"usage"`
		Error   any        `json:"error"`
	}
	if err := json.Unmarshal(data, &chunk); err != nil {
		return false
	}
	return chunk.Usage != nil && len(chunk.Choices) == 0 && chunk.Error == nil
}
