package script

import (
	"encoding/binary"
	"fmt"
	"math"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"pgregory.net/rapid"

	"github.com/semserver/semserver/semaphore"
)

// withoutPlain is a library whose serve leaves every request to the general cases.
func withoutPlain(t *testing.T, l *Library) *Library {
	t.Helper()
	source := strings.Replace(l.serve.Source, "local plain = cap and", "local plain = false and", 1)
	if source == l.serve.Source {
		t.Fatal("the plain cases cannot be switched off")
	}
	general := *l
	general.serve = newScript("serve", source)
	return &general
}

var aToken = regexp.MustCompile(`\d{10,}`)

// told is a result without what may differ: tokens, fractions of a lease, and which slots are taken when
// others fall free in the same call.
func told(r Result) string {
	if g, ok := r.Value.(*semaphore.Grant); ok {
		return fmt.Sprintf("grant permits=%d lease=%v replayed=%v", len(places(g)), g.Lease.Round(time.Minute), g.Replayed)
	}
	if n, ok := r.Value.(semaphore.Number); ok {
		return fmt.Sprint(time.Duration(n*1e6).Round(time.Second), n > 0)
	}
	return fmt.Sprintf("%v joins=%v %s", r.Value, r.Joins, aToken.ReplaceAllString(fmt.Sprint(r.Err), "N"))
}

func TestPlainCasesDoWhatTheGeneralOnesDo(t *testing.T) {
	plain := newRig(t)
	general := plain.beside()
	general.lib = withoutPlain(t, plain.lib)
	single := plain.beside()
	n := 0
	rapid.Check(t, func(t *rapid.T) {
		n++
		set := semaphore.Settings{Lease: semaphore.Some(time.Hour)}
		if rapid.Bool().Draw(t, "settings") {
			set.MaxLease, set.MaxHold = semaphore.Some(2*time.Hour), semaphore.Some(90*time.Minute)
		}
		rigs := map[string]*rig{fmt.Sprintf("p%d", n): plain, fmt.Sprintf("g%d", n): general, fmt.Sprintf("s%d", n): single}
		capacity := rapid.Int64Range(0, 8).Draw(t, "capacity")
		for key, r := range rigs {
			r.create(key, capacity, set)
		}
		for range rapid.IntRange(1, 5).Draw(t, "calls") {
			deeds := rapid.SliceOfN(rapid.Custom(drawDeed), 0, 3).Draw(t, "deeds")
			for key, r := range rigs {
				for _, d := range deeds {
					r.happens(key, d)
				}
			}
			ops := rapid.SliceOfN(rapid.Custom(drawOp), 1, 12).Draw(t, "ops")
			results := map[string][]string{}
			for key, r := range rigs {
				results[key] = r.run(key, ops, r == single)
			}
			want := results[fmt.Sprintf("g%d", n)]
			for key, got := range results {
				for i := range want {
					if got[i] != want[i] {
						t.Fatalf("op %d of %s: got %s, want %s as in the general case", i, key, got[i], want[i])
					}
				}
			}
			want = []string{figures(general, fmt.Sprintf("g%d", n))}
			for key, r := range rigs {
				if got := figures(r, key); got != want[0] {
					t.Fatalf("figures of %s: got %s, want %s as in the general case", key, got, want[0])
				}
				slots := map[int64]string{}
				for _, row := range r.holders(key) {
					if row.Token == 0 {
						continue // who works by hand has none
					}
					if other, taken := slots[row.Slot]; taken || row.Slot < 0 || row.Slot >= capacity {
						t.Fatalf("slot of %q: got %d of %d, which %q has", row.Holder, row.Slot, capacity, other)
					}
					slots[row.Slot] = row.Holder
				}
			}
		}
	})
}

// deed is what happens between calls: a client who works by hand takes a permit or gives one back, or the lease of
// a grant ends.
type deed struct{ what, holder string }

func drawDeed(t *rapid.T) deed {
	return deed{
		rapid.SampledFrom([]string{"take", "take", "give", "end"}).Draw(t, "what"),
		rapid.SampledFrom([]string{"a", "b", "c", "d", "e", "raw"}).Draw(t, "holder"),
	}
}

func (r *rig) happens(key string, d deed) {
	r.Helper()
	free, held := r.lib.layout.Permits(key), r.lib.layout.Holders(key)
	had := r.do("ZSCORE", held, d.holder) != nil
	granted := func(row semaphore.HolderRow) bool { return row.Holder == d.holder && row.Token > 0 }
	switch {
	case d.what == "take" && !had && r.do("LPOP", free) != nil:
		r.do("ZADD", held, r.clock()+time.Hour.Milliseconds(), d.holder)
	case d.what == "give" && had:
		r.recipe(releaseRecipe, key, d.holder)
	case d.what == "end" && slices.ContainsFunc(r.holders(key), granted):
		r.number(semaphore.Renew{Key: key, Holder: d.holder, Lease: time.Millisecond})
		r.pass(time.Millisecond)
	}
}

// drawOp draws a request whose key is yet to be set, and whose token is 1 for "the right one".
func drawOp(t *rapid.T) semaphore.Request {
	holder := rapid.SampledFrom([]string{"a", "b", "c", "d", "e", "\x00f"}).Draw(t, "holder")
	token := rapid.Int64Range(0, 2).Draw(t, "token")
	lease := rapid.SampledFrom([]time.Duration{0, time.Hour, 3 * time.Hour, semaphore.Persist}).Draw(t, "lease")
	switch rapid.IntRange(0, 5).Draw(t, "kind") {
	case 0, 1:
		return semaphore.Acquire{
			Holder: holder, Permits: rapid.SampledFrom([]int64{1, 1, 1, 2}).Draw(t, "permits"), Lease: lease,
			Wait: rapid.SampledFrom([]time.Duration{0, time.Second}).Draw(t, "wait"), NewToken: rapid.IntRange(0, 5).Draw(t, "fresh") == 0,
		}
	case 2, 3:
		return semaphore.Release{Holder: holder, Token: token}
	case 4:
		return semaphore.Renew{Holder: holder, Token: token, Lease: lease}
	}
	return semaphore.Check{Holder: holder, Token: token}
}

// at is a request that was drawn, on a semaphore, with a token in place of the one that was drawn.
func at(key string, op semaphore.Request, token func(drawn int64, holder string) int64) semaphore.Request {
	switch q := op.(type) {
	case semaphore.Acquire:
		q.Key = key
		return q
	case semaphore.Release:
		q.Key, q.Token = key, token(q.Token, q.Holder)
		return q
	case semaphore.Renew:
		q.Key, q.Token = key, token(q.Token, q.Holder)
		return q
	case semaphore.Check:
		q.Key, q.Token = key, token(q.Token, q.Holder)
		return q
	}
	return op
}

// run carries out ops on a semaphore, in one call or one by one.
func (r *rig) run(key string, ops []semaphore.Request, single bool) []string {
	tokens := map[string]int64{}
	for _, row := range r.holders(key) {
		tokens[row.Holder] = row.Token
	}
	right := func(token int64, holder string) int64 {
		if token == 1 && tokens[holder] > 0 {
			return tokens[holder]
		}
		return token
	}
	s := &Step{}
	for i, op := range ops {
		s.Ops = append(s.Ops, Op{Request: at(key, op, right), Ticket: semaphore.Ticket{Process: r.server, Number: r.serial*100 + uint64(i) + 1}})
	}
	var results []string
	if !single {
		for _, result := range r.step(key, s).Ops {
			results = append(results, told(result))
		}
		return results
	}
	joined := false
	for _, op := range s.Ops {
		// Who joined comes before those who ask later in the same call; by itself, a call does not know.
		a, isAcquire := op.Request.(semaphore.Acquire)
		step := &Step{Ops: []Op{op}}
		if joined && isAcquire {
			step.Behind, step.Head = true, 1
		}
		result := r.step(key, step).Ops[0]
		joined = joined || isAcquire && result.Joins && a.Wait > 0
		results = append(results, told(result))
	}
	// That nobody waits any more is known to the next call.
	r.step(key, &Step{})
	return results
}

// holders lists all live grants.
func (r *rig) holders(key string) []semaphore.HolderRow {
	r.Helper()
	var rows []semaphore.HolderRow
	for cursor := uint64(0); ; {
		raw, err := r.send(r.lib.Holders(semaphore.Holders{Key: key, Cursor: cursor, Count: 100}))
		if err != nil {
			r.Fatal(err)
		}
		a, err := ReadHolders(raw)
		if err != nil || a.Err != nil {
			r.Fatalf("holders: %v, %v", err, a.Err)
		}
		page := a.Value.(*semaphore.HolderPage)
		rows = append(rows, page.Rows...)
		if cursor = page.Next; cursor == 0 {
			return rows
		}
	}
}

// inner wants what the books say of grants and slots to be there.
func (r *rig) inner(key string) {
	r.Helper()
	l := r.lib.layout.keys(key)
	state, _ := r.do("HGET", l[2], "state").(string)
	if state == "" {
		return // nothing has happened yet
	}
	figure := func(i int) int64 {
		return int64(math.Float64frombits(binary.LittleEndian.Uint64([]byte(state[8*i:]))))
	}
	mark, gaps, paroled, extras, ours := figure(1), figure(2), figure(5), figure(6), figure(7)
	equal(r, "slots taken", mark-gaps, ours)
	equal(r, "free slots", r.do("ZCARD", l[4]).(int64), gaps)
	if records, live := r.do("HLEN", l[3]).(int64), ours-paroled-extras; records < live+min(1, paroled) || records > live+paroled {
		r.Errorf("records: got %d for %d live grants and %d permits in quarantine", records, live, paroled)
	}
}

// figures are what must be the same whichever way a semaphore came there.
func figures(r *rig, key string) string {
	r.inner(key)
	i := r.info(key)
	r.inner(key)
	c := i.Counters
	return fmt.Sprint(i.Usage, i.Excess, i.Missing, i.Surplus, i.Rows, i.Holders, c.GrantsImmediate, c.Refused, c.Releases, c.Renewals, c.Expirations,
		r.do("LLEN", r.lib.layout.Permits(key)), r.do("ZCARD", r.lib.layout.Holders(key)))
}
