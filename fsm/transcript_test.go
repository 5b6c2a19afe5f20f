package fsm

import (
	"bytes"
	"flag"
	"fmt"
	"os"
	"path/filepath"
	"reflect"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/semserver/semserver/internal/testing/transcript"
	"github.com/semserver/semserver/semaphore"
)

var rewrite = flag.Bool("rewrite", false, "regenerate the transcripts in testdata; review the result like code")

// TestTranscripts plays testdata/*.txt, which use the line syntax of package transcript. Each block is a log entry:
//
//	log> at 100 from 2          the clock in milliseconds, and the node it came through
//	log> acquire k b wait 500   requests
//	log> lost 2 grace 50        or a lost process
//	reply< queued               the output: replies,
//	event< 1/3 nil              events by ticket,
//	state< k 1 of 1             and the state
func TestTranscripts(t *testing.T) {
	files, err := filepath.Glob("testdata/*.txt")
	if err != nil || len(files) == 0 {
		t.Fatalf("got %d transcripts, %v", len(files), err)
	}
	for _, file := range files {
		t.Run(filepath.Base(file), func(t *testing.T) {
			want, err := os.ReadFile(file)
			if err != nil {
				t.Fatal(err)
			}
			got := play(t, string(want))
			if *rewrite {
				if err := os.WriteFile(file, []byte(got), 0o644); err != nil {
					t.Fatal(err)
				}
				return
			}
			if got != string(want) {
				t.Errorf("got\n%s\nwant\n%s", got, want)
			}
		})
	}
}

// play runs a transcript and returns it with the actual output.
func play(t *testing.T, script string) string {
	t.Helper()
	s := New()
	var out strings.Builder
	for i, block := range strings.Split(strings.TrimRight(script, "\n"), "\n\n") {
		if i > 0 {
			out.WriteString("\n")
		}
		b, head := NewEntry(NewestVersion, testTerm), (options)(nil)
		var requests []semaphore.Request
		for line := range strings.Lines(block + "\n") {
			parsed, err := transcript.ParseLine(line)
			if err != nil {
				t.Fatal(err)
			}
			if parsed.Op == "<" {
				continue
			}
			out.WriteString(line)
			fields := strings.Fields(parsed.Text)
			switch {
			case len(fields) == 0:
			case fields[0] == "at":
				head = parseOptions(t, fields)
			case fields[0] == "lost":
				lost := parseOptions(t, fields)
				b.Disconnect(uint64(lost.number("lost")), ms(lost.number("grace")))
			default:
				requests = append(requests, parseRequest(t, fields))
			}
		}
		if head == nil {
			continue
		}
		process := uint64(max(1, head.number("from")))
		b.Connect(nodeOf(process), process, testGrace)
		b.Add(batchOf(process, nextNumber(s, process), semaphore.DefaultLimits(), requests...))
		outcome, err := s.Apply(b.Seal(Time(head.number("at")*1000), head.number("wall")), testTerm, wantAll)
		if err != nil {
			t.Fatal(err)
		}
		if err := s.check(); err != nil {
			t.Fatal(err)
		}
		describe(&out, s, outcome)
		s = mustReadSnapshot(t, snapshotOf(t, s))
	}
	return out.String()
}

// options are flags, or names followed by a value. Only the value of "group" is not a number.
type options map[string]string

func parseOptions(t *testing.T, fields []string) options {
	t.Helper()
	o := make(options)
	for i := 0; i < len(fields); i++ {
		name := fields[i]
		switch name {
		case "persist", "fresh", "generated", "force", "ifabsent", "reset":
			o[name] = "1"
			continue
		}
		if i++; i == len(fields) {
			t.Fatalf("%q has no value", name)
		}
		if _, err := strconv.ParseInt(fields[i], 10, 64); err != nil && name != "group" {
			t.Fatalf("%q is not a number: %v", name, err)
		}
		o[name] = fields[i]
	}
	return o
}

func (o options) number(name string) int64 {
	n, _ := strconv.ParseInt(o[name], 10, 64)
	return n
}

func (o options) has(name string) bool { _, ok := o[name]; return ok }

func (o options) lease() time.Duration {
	if o.has("persist") {
		return semaphore.Persist
	}
	return ms(o.number("lease"))
}

func (o options) settings() (s semaphore.Settings) {
	for name, setting := range map[string]*semaphore.OptionalDuration{
		"lease": &s.Lease, "maxlease": &s.MaxLease, "maxhold": &s.MaxHold, "quarantine": &s.Quarantine, "idle": &s.Idle,
	} {
		if o.has(name) {
			*setting = semaphore.Some(ms(o.number(name)))
		}
	}
	s.GroupLimit = o.optionalInt("grouplimit")
	s.MaxWaiters = o.optionalInt("maxwaiters")
	if o.has("rate") {
		s.Rate = semaphore.NewRate(o.number("rate"), ms(o.number("per")), o.number("burst"))
	}
	if o.has("budget") {
		s.Budget = semaphore.NewBudget(o.number("budget"), ms(o.number("per")), o.number("burst"))
	}
	if o.has("groupbudget") {
		s.GroupBudget = semaphore.NewGroupBudget(o.number("groupbudget"), ms(o.number("per")), o.number("burst"))
	}
	return s
}

func (o options) optionalInt(name string) semaphore.OptionalInt {
	return semaphore.OptionalInt{Set: o.has(name), Value: o.number(name)}
}

func parseRequest(t *testing.T, f []string) semaphore.Request {
	t.Helper()
	verb, key := f[0], f[1]
	switch verb {
	case "create", "resize":
		capacity, o := parseOptions(t, []string{"capacity", f[2]}), parseOptions(t, f[3:])
		if verb == "resize" {
			return semaphore.Resize{Key: key, Capacity: semaphore.SomeInt(capacity.number("capacity")), Settings: o.settings()}
		}
		return semaphore.Create{Key: key, Capacity: capacity.number("capacity"), Settings: o.settings(), MinToken: o.number("mintoken"), IfAbsent: o.has("ifabsent")}
	case "delete":
		return semaphore.Delete{Key: key, Force: parseOptions(t, f[2:]).has("force")}
	case "group":
		o := parseOptions(t, f[3:])
		return semaphore.SetGroup{
			Key: key, Group: f[2], Reset: o.has("reset"), Limit: o.optionalInt("limit"), Weight: o.optionalInt("weight"),
			Rate: o.settings().Rate, Budget: o.settings().Budget,
		}
	case "pause":
		o := parseOptions(t, f[2:])
		return semaphore.Pause{Key: key, Duration: ms(o.number("for")), Group: o["group"], HasGroup: o.has("group")}
	}
	holder, o := f[2], parseOptions(t, f[3:])
	ticket := semaphore.Ticket{Process: uint64(o.number("node")), Number: uint64(o.number("ticket"))}
	switch verb {
	case "acquire":
		return semaphore.Acquire{
			Key: key, Holder: holder, Permits: max(1, o.number("permits")), Lease: o.lease(), Wait: ms(o.number("wait")),
			Create: o.has("capacity"), Capacity: o.number("capacity"), NewToken: o.has("fresh"), GeneratedHolder: o.has("generated"),
			Group: o["group"], Priority: ms(o.number("priority")), Cost: o.number("cost"),
		}
	case "release":
		return semaphore.Release{Key: key, Holder: holder, Token: o.number("token"), Cost: o.optionalInt("cost")}
	case "renew":
		return semaphore.Renew{Key: key, Holder: holder, Token: o.number("token"), Lease: o.lease()}
	case "cancel":
		return semaphore.Cancel{Key: key, Holder: holder}
	case "check":
		return semaphore.Check{Key: key, Holder: holder, Token: o.number("token")}
	case "cancelwait":
		return CancelWait{Key: key, Holder: holder, Ticket: ticket}
	case "hangup":
		return CancelWait{Key: key, Holder: holder, Ticket: ticket, KeepPosition: true}
	case "position":
		return semaphore.Position{Key: key, Holder: holder}
	case "revoke":
		return Revoke{Key: key, Holder: holder, Ticket: ticket}
	}
	t.Fatalf("unknown request %q", verb)
	return nil
}

func describe(out *strings.Builder, s *State, o Result) {
	for _, b := range o.Batches {
		for _, r := range b.Replies {
			fmt.Fprintf(out, "reply< %s\n", formatReply(r))
		}
	}
	for _, e := range o.Events {
		fmt.Fprintf(out, "event< %d/%d %s\n", e.Ticket.Process, e.Ticket.Number, formatReply(e.Reply))
	}
	s.records.Scan(func(_ uint64, rec *record) bool {
		m := s.byName.get(rec.name)
		fmt.Fprintf(out, "state< %s %d of %d, %d available", rec.name, m.inUse, m.usage().Capacity, m.usage().Available)
		if m.quarantined > 0 {
			fmt.Fprintf(out, ", %d in quarantine", m.quarantined)
		}
		fmt.Fprint(out, formatSettings(rec.settings.Value()))
		if info := s.info(m); info.Settings.Budget.Set {
			fmt.Fprintf(out, ", %d tokens left", info.BudgetAvailable)
		}
		fmt.Fprintln(out)
		rec.grants.all(func(g *grant) bool {
			fmt.Fprintf(out, "state<   %s holds slots %s with token %d until %s\n", g.holder(), formatSlots(g.slots()), g.token, formatTime(g.deadline()))
			return true
		})
		if rec.queue != nil {
			rec.queue.Scan(func(_ uint64, w *waiter) bool {
				fmt.Fprintf(out, "state<   %s waits for %d until %s\n", w.holder(), w.permits, formatTime(w.deadline()))
				return true
			})
		}
		for _, a := range s.absent.all.Values() {
			if a.semaphoreID == rec.id {
				fmt.Fprintf(out, "state<   %s is absent until %s\n", a.holderID, formatTime(a.until))
			}
		}
		if m.usesGroups() {
			for _, row := range s.listGroups(m, semaphore.Groups{Count: semaphore.MaxCount}).Rows {
				fmt.Fprintf(out, "state<   %s\n", formatGroup(row))
			}
		}
		return true
	})
}

func formatGroup(row semaphore.GroupRow) string {
	text := fmt.Sprintf("group %s: %d in use, %d waiting", row.Group, row.InUse, row.Waiters)
	if row.Limit != semaphore.NoLimit {
		text += fmt.Sprint(", limit ", row.Limit)
	}
	if row.Weight != 1 {
		text += fmt.Sprint(", weight ", row.Weight)
	}
	if row.Budget.Set {
		text += fmt.Sprintf(", %d of %d tokens left", row.BudgetAvailable, row.Budget.Burst)
	}
	return text
}

func formatTime(t Time) string {
	if t == never {
		return "released"
	}
	return millis(int64(t))
}

func formatSlots(slots []semaphore.Range) string {
	var all []string
	for _, r := range slots {
		if r.First == r.Last {
			all = append(all, fmt.Sprint(r.First))
			continue
		}
		all = append(all, fmt.Sprintf("%d-%d", r.First, r.Last))
	}
	return strings.Join(all, ",")
}

func formatReply(r semaphore.Reply) string {
	if r.Err != nil {
		return r.Err.Error()
	}
	switch v := r.Value.(type) {
	case nil:
		return show(r)
	case Queued:
		return "queued"
	case semaphore.Usage:
		return fmt.Sprintf("capacity %d, %d in use, %d available", v.Capacity, v.InUse, v.Available)
	case *semaphore.Grant:
		var b bytes.Buffer
		fmt.Fprintf(&b, "grant %s token %d slots %s lease ", v.Holder, v.Token, formatSlots(v.Slots))
		if v.Lease == semaphore.Persist {
			b.WriteString("persist")
		} else {
			b.WriteString(v.Lease.String())
		}
		if v.Replayed {
			b.WriteString(" replayed")
		}
		return b.String()
	}
	return fmt.Sprintf("%v", r.Value)
}

// formatSettings names the settings as on the wire.
func formatSettings(settings semaphore.Settings) string {
	var b strings.Builder
	for field, value := range reflect.ValueOf(settings).Fields() {
		if value.IsZero() {
			continue
		}
		fmt.Fprintf(&b, " %s ", strings.ToUpper(field.Name))
		switch v := value.Interface().(type) {
		case semaphore.OptionalDuration:
			fmt.Fprint(&b, v.Value.Milliseconds())
		case semaphore.OptionalInt:
			fmt.Fprint(&b, v.Value)
		case semaphore.OptionalRate:
			fmt.Fprint(&b, v.Amount, v.Period.Milliseconds())
		}
	}
	return b.String()
}
