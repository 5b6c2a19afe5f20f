package guard

import (
	"encoding/json"
	"fmt"
	"io"
	"time"

	"github.com/semserver/semserver/client"
	"github.com/semserver/semserver/cmd/semctl/internal/plain"
)

// Report says on stderr what happens; stdout belongs to the command.
type Report struct {
	Out   io.Writer
	JSON  bool       // one object a line
	Quiet bool       // nothing but what goes wrong
	Width func() int // of the terminal that Out is, 0 while others have it; nil: it is none
	// Outlook goes on after why no server can be used: what to do, and for how long they are tried.
	Outlook func(why error) string

	drawn bool // the cursor stands in a line that is to be drawn over
	told  string
	gone  bool // the loss has been told
}

// event is what is told as JSON.
type event struct {
	Event     string       `json:"event"`
	Semaphore plain.Bytes  `json:"semaphore,omitempty"`
	Holder    plain.Bytes  `json:"holder,omitempty"`
	Token     int64        `json:"token,omitempty"`
	Slots     string       `json:"slots,omitempty"`
	LeftMS    int64        `json:"left_ms,omitempty"`
	PID       int          `json:"pid,omitempty"`
	Place     int          `json:"place,omitempty"`
	Waiters   int64        `json:"waiters,omitempty"`
	WaitedMS  int64        `json:"waited_ms,omitempty"`
	Holders   []heldByJSON `json:"holders,omitempty"`
	Guarded   *bool        `json:"guarded,omitempty"`
	Status    *int         `json:"status,omitempty"`
	Capacity  *int64       `json:"capacity,omitempty"`
	Error     string       `json:"error,omitempty"`
}

type heldByJSON struct {
	Holder plain.Bytes `json:"holder"`
	Client plain.Bytes `json:"client"`
	HeldMS int64       `json:"held_ms"`
}

// say tells an event: as JSON, or as a sentence. Without a sentence people are not bothered with it.
// That nobody reads it is no reason to stop.
func (r *Report) say(e event, sentence string, args ...any) {
	if r.JSON {
		line, _ := json.Marshal(e) // it consists of strings and numbers
		_, _ = fmt.Fprintf(r.Out, "%s\n", line)
		return
	}
	if sentence == "" {
		return
	}
	r.clear()
	_, _ = fmt.Fprintf(r.Out, "semctl: "+sentence+"\n", args...)
}

// line tells where one stands in line: on a terminal each time in place, else when the place has changed.
func (r *Report) line(l line) {
	if r.Quiet {
		return
	}
	if r.JSON {
		e := event{Event: "waiting", Semaphore: plain.Bytes(l.name), Place: l.place, Waiters: l.waiters, WaitedMS: l.waited.Milliseconds()}
		if l.paused {
			e.Capacity = new(int64)
		}
		for _, h := range l.holders {
			e.Holders = append(e.Holders, heldByJSON{plain.Bytes(h.Holder), plain.Bytes(h.Client), h.Held.Milliseconds()})
		}
		r.say(e, "")
		return
	}
	width := r.width()
	if width == 0 {
		if place := fmt.Sprint(l.place, l.beyond, l.paused); place != r.told {
			r.told = place
			r.say(event{}, "%s", l)
		}
		return
	}
	text := []rune("semctl: " + l.String())
	if width > 1 && len(text) >= width {
		text = append(text[:width-2], '…')
	}
	r.drawn = true
	_, _ = fmt.Fprintf(r.Out, "\r\x1b[K%s", string(text))
}

// width is that of the terminal that we have for ourselves, else 0.
func (r *Report) width() int {
	if r.Width == nil {
		return 0
	}
	return r.Width()
}

// clear takes the line of a wait away. Where others have the terminal now, they are beyond that line.
func (r *Report) clear() {
	if r.drawn && r.width() > 0 {
		_, _ = fmt.Fprint(r.Out, "\r\x1b[K")
	}
	r.drawn = false
}

// outage tells that no server can be used, and that they are tried all the same.
func (r *Report) outage(semaphore string, why error) {
	r.say(event{Event: "outage", Semaphore: plain.Bytes(semaphore), Error: why.Error()}, "%s%s", plain.Text(why.Error()), r.Outlook(why))
}

// started tells that the command runs.
func (r *Report) started(p *client.Permit, pid int) {
	guarded := p.Held()
	e := event{Event: "started", Semaphore: plain.Bytes(p.Name()), PID: pid, Guarded: &guarded}
	if !guarded {
		e.Error = p.Outage().Error()
		r.say(e, "running without a permit of %s: %s", plain.Text(p.Name()), plain.Text(e.Error))
		return
	}
	e.Holder, e.Token, e.Slots = plain.Bytes(p.Holder()), p.Token(), SlotList(p.Slots())
	r.say(e, "")
}

// unrenewed tells that the permit ends unless an attempt to renew it succeeds, and why the last one did not.
func (r *Report) unrenewed(p *client.Permit, why error) {
	left := p.Remaining()
	r.say(event{Event: "unrenewed", Semaphore: plain.Bytes(p.Name()), LeftMS: left.Milliseconds(), Error: why.Error()},
		"the permit of %s cannot be renewed: %s; tried until it ends, in %s", plain.Text(p.Name()), plain.Text(why.Error()), plain.Span(left))
}

// releasing tells why it takes so long to end after the command has.
func (r *Report) releasing(p *client.Permit) {
	r.say(event{Event: "releasing", Semaphore: plain.Bytes(p.Name())},
		"the command has ended, and no server takes the permit of %s back yet; trying for a few seconds more", plain.Text(p.Name()))
}

// renewed tells that it does not end after all.
func (r *Report) renewed(p *client.Permit) {
	if r.Quiet && !r.JSON {
		return
	}
	r.say(event{Event: "renewed", Semaphore: plain.Bytes(p.Name())}, "the permit of %s is renewed again", plain.Text(p.Name()))
}

// ending tells that the command is ended because its permit is about to.
func (r *Report) ending(p *client.Permit) {
	left := p.Remaining()
	r.say(event{Event: "ending", Semaphore: plain.Bytes(p.Name()), LeftMS: left.Milliseconds()},
		"the permit of %s is not renewed and ends in %s: the command is asked to end", plain.Text(p.Name()), plain.Span(left))
}

// killed tells that the command is not waited for any longer: its permit is lost, or about to be.
func (r *Report) killed(p *client.Permit) {
	r.say(event{Event: "killed", Semaphore: plain.Bytes(p.Name())},
		"the permit of %s is lost, or about to be: the command is killed", plain.Text(p.Name()))
}

// lost tells once that the permit is lost.
func (r *Report) lost(e *client.LostError) {
	if r.gone {
		return
	}
	r.gone = true
	r.say(event{Event: "lost", Semaphore: plain.Bytes(e.Name), Holder: plain.Bytes(e.Holder), Token: e.Token, Error: e.Reason.Error()},
		"the permit of %s is lost: %s", plain.Text(e.Name), plain.Text(e.Reason.Error()))
}

// The pauses between two looks at the line: on a terminal it is kept up to date; elsewhere it is looked at
// less and less often, for there may be thousands who wait.
const (
	terminalPause = time.Second
	firstPause    = 5 * time.Second
	lastPause     = time.Minute
)

// pauses are the times between looks.
type pauses struct{ now, last time.Duration }

func (r *Report) pause() *pauses {
	if r.Width != nil {
		return &pauses{terminalPause, terminalPause}
	}
	return &pauses{firstPause, lastPause}
}

func (p *pauses) next() time.Duration {
	d := p.now
	p.now = min(2*p.now, p.last)
	return d
}
