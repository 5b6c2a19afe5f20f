//go:build unix

package run

import (
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"sync"
	"time"

	"github.com/semserver/semserver/client"
	"github.com/semserver/semserver/cmd/semctl/internal/termtext"
	"github.com/semserver/semserver/internal/wire"
)

// flushTimeout bounds the wait for a blocked stderr.
const flushTimeout = time.Second

// Control sequences for the status line.
const (
	eraseLine = "\r\x1b[K"
	wrapOff   = "\x1b[?7l"
	wrapOn    = "\x1b[?7h"
)

// event is one message on stderr. The JSON form is a public interface, described in docs/reference/semctl.md.
type event struct {
	Event       string           `json:"event"`
	Semaphore   termtext.Bytes   `json:"semaphore"`
	Holder      termtext.Bytes   `json:"holder,omitempty"`
	Token       int64            `json:"token,omitempty"`
	Slots       []wire.SlotRange `json:"slots,omitempty"`
	RemainingMS int64            `json:"remaining_ms,omitempty"`
	LeaseReason string           `json:"lease_reason,omitempty"`
	PID         int              `json:"pid,omitempty"`
	Command     termtext.Bytes   `json:"command,omitempty"`
	Position    int64            `json:"position,omitempty"`
	Waiters     int64            `json:"waiters,omitempty"`
	WaitedMS    int64            `json:"waited_ms,omitempty"`
	WaitReason  string           `json:"wait_reason,omitempty"`
	NextStartMS int64            `json:"next_start_ms,omitempty"`
	Holders     []eventHolder    `json:"holders,omitempty"`
	Granted     *bool            `json:"granted,omitempty"`
	Status      *int             `json:"status,omitempty"`
	Capacity    *int64           `json:"capacity,omitempty"`
	Error       string           `json:"error,omitempty"`
}

type eventHolder struct {
	Holder termtext.Bytes `json:"holder"`
	Label  termtext.Bytes `json:"label"`
	HeldMS int64          `json:"held_ms"`
}

// output writes events to stderr from its own goroutine, so that a full pipe cannot delay killing
// the job. It drops events if too many are pending. It is safe for concurrent use.
type output struct {
	json    bool
	pending chan func() // each writes one event

	statusShown bool // the cursor is on a status line; owned by the writing goroutine
}

func newOutput(asJSON bool) *output {
	o := &output{json: asJSON, pending: make(chan func(), 64)}
	go o.writePending()
	return o
}

// writePending runs until close. Nobody waits for it, because stderr may block forever.
func (o *output) writePending() {
	for write := range o.pending {
		if o.statusShown && statusWidth() > 0 {
			fmt.Fprint(os.Stderr, eraseLine)
		}
		o.statusShown = false
		write()
	}
}

func (o *output) enqueue(write func()) {
	select {
	case o.pending <- write:
	default:
	}
}

// flush erases the status line and waits until pending events are written, for at most flushTimeout.
func (o *output) flush() {
	done := make(chan struct{})
	o.enqueue(func() { close(done) })
	select {
	case <-done:
	case <-time.After(flushTimeout):
	}
}

func (o *output) close() {
	o.flush()
	close(o.pending)
}

// reporter writes the events of one semaphore. It is safe for concurrent use.
type reporter struct {
	*output
	semaphore string
	lostOnce  sync.Once
}

func (o *output) reporter(semaphore string) *reporter {
	return &reporter{output: o, semaphore: semaphore}
}

// emit reports an event in JSON mode only.
func (r *reporter) emit(e event) {
	if r.json {
		e.Semaphore = termtext.Bytes(r.semaphore)
		r.enqueue(func() { _ = json.NewEncoder(os.Stderr).Encode(e) })
	}
}

// printf reports an event as JSON or as a line of text.
func (r *reporter) printf(e event, format string, args ...any) {
	if r.json {
		r.emit(e)
		return
	}
	line := r.line(fmt.Sprintf(format, args...))
	r.enqueue(func() { fmt.Fprintln(os.Stderr, line) })
}

// status shows a line on the terminal until the next write replaces it.
func (r *reporter) status(text string, width int) {
	line := []rune(r.line(text))
	if len(line) >= width {
		line = append(line[:max(0, width-2)], '…')
	}

	r.enqueue(func() {
		// Wide characters can still overflow the row, and eraseLine erases only one.
		fmt.Fprint(os.Stderr, wrapOff+string(line)+wrapOn)
		r.statusShown = true
	})
}

func (r *reporter) line(text string) string {
	return "semctl: " + termtext.Quote(r.semaphore) + ": " + termtext.Quote(text)
}

func (r *reporter) started(p *client.Permit, pid int) {
	e := event{Event: "started", PID: pid, Granted: new(p.Held())}
	if !p.Held() {
		e.Error = p.Outage().Error()
		r.printf(e, "running without a permit: %s", e.Error)
		return
	}
	e.Holder = termtext.Bytes(p.Holder())
	e.Token = p.Token()
	for _, slots := range p.Slots() {
		e.Slots = append(e.Slots, wire.SlotRange(slots))
	}
	r.emit(e)
}

// waitingFor announces the wait for the leftovers.
func (r *reporter) waitingFor(leftovers []process, limit time.Duration) {
	const shown = 3
	oldest := leftovers[0]
	names := oldest.String()
	for _, p := range leftovers[1:min(shown, len(leftovers))] {
		names += ", " + p.String()
	}
	if len(leftovers) > shown {
		names += fmt.Sprintf(" and %d more", len(leftovers)-shown)
	}

	e := event{Event: "working", PID: oldest.pid, Command: termtext.Bytes(oldest.name), RemainingMS: limit.Milliseconds()}
	r.printf(e, "the command exited with status 0; waiting for process %s for up to %s (to stop mere helpers, use --stop-leftovers)",
		names, termtext.FormatDuration(limit))
}

// lost reports the loss of the permit, at most once. It ignores any other error.
func (r *reporter) lost(err error) {
	lost, ok := errors.AsType[*client.LostError](err)
	if !ok {
		return
	}
	r.lostOnce.Do(func() {
		e := event{Event: "lost", Holder: termtext.Bytes(lost.Holder), Token: lost.Token, Error: lost.Reason.Error()}
		r.printf(e, "permit lost: %s", e.Error)
	})
}
