package command

import (
	"crypto/rand"
	"math"
	"strings"
	"time"

	"github.com/semserver/semserver/internal/glob"
	"github.com/semserver/semserver/semaphore"
)

// maxPollTimeout is the longest time that a client may give to SEM.POLL.
const maxPollTimeout = time.Minute

func parseAcquire(p *Parser) semaphore.Request {
	r := semaphore.Acquire{Key: p.key(), Permits: 1, Label: p.label}
	var wait []byte // parsed last, because its limit depends on ASYNC
	for p.nextOption() {
		switch p.option {
		case "HOLDER":
			r.Holder = p.name("HOLDER")
		case "OWNER":
			r.Owner = p.name("OWNER")
		case "PERMITS":
			r.Permits = p.integer("PERMITS", 1, semaphore.MaxCapacity)
		case "LEASE", "PERSIST":
			r.Lease = p.lease(r.Lease)
		case "WAIT":
			wait = p.next("WAIT")
		case "ASYNC":
			p.call.Tag = p.name("ASYNC")
			r.Async = true
		case "CAPACITY":
			r.Capacity = p.integer("CAPACITY", 1, semaphore.MaxCapacity)
			r.Create = true
		case "LABEL":
			r.Label = p.text("LABEL")
		case "FRESH":
			r.NewToken = true
		case "DETAILS":
			p.call.Details = true
		case "GROUP":
			r.Group = p.text("GROUP")
		case "PRIORITY":
			r.Priority = p.duration("PRIORITY", 0, semaphore.MaxPriority, "")
		case "MAXWAITERS":
			r.MaxWaiters = p.capacity("MAXWAITERS")
		case "COST":
			r.Cost = p.integer("COST", 1, semaphore.MaxCapacity)
		}
	}

	if p.has("WAIT") {
		r.Wait = parseWait(p, wait, r.Async)
	}
	p.call.MayWait = r.Wait > 0

	if r.Holder == "" {
		if r.Lease == semaphore.Persist {
			p.failf("PERSIST needs a HOLDER, so that the permit can be released if the reply is lost")
		}
		if r.Owner != "" {
			p.failf("OWNER needs a HOLDER")
		}
		r.Holder = rand.Text()
		r.GeneratedHolder = true
	}

	r.Template = p.templates.find(r.Key)
	return r
}

// parseWait parses the value of WAIT. --max-wait limits how long a request can block its connection, so it does not
// apply with ASYNC.
func parseWait(p *Parser, arg []byte, async bool) time.Duration {
	if async {
		return p.parseDuration(arg, "WAIT", 0, semaphore.MaxDuration, "")
	}
	return p.parseDuration(arg, "WAIT", 0, p.bounds.MaxWait, ", the server's --max-wait")
}

// parsePoll returns no request, because SEM.POLL does not use the backend.
func parsePoll(p *Parser) semaphore.Request {
	p.call.IsPoll = true
	p.call.PollTimeout = p.duration("the timeout", 0, maxPollTimeout, "")
	return nil
}

func parseRelease(p *Parser) semaphore.Request {
	r := semaphore.Release{Key: p.key(), Holder: p.name("holder")}
	for p.nextOption() {
		switch p.option {
		case "TOKEN":
			r.Token = p.token("TOKEN")
		case "OWNER":
			r.Owner = p.name("OWNER")
		case "FORCE":
			r.Force = true
			r.User = p.user
		case "COST":
			// A release must not fail because the work was expensive. A cost above a budget's amount counts as that
			// amount, so lowering it here changes nothing.
			cost := p.integer("COST", 0, math.MaxInt64)
			r.Cost = semaphore.SomeInt(min(cost, semaphore.MaxAmount))
		}
	}
	return r
}

func parseRenew(p *Parser) semaphore.Request {
	r := semaphore.Renew{Key: p.key(), Holder: p.name("holder")}
	for p.nextOption() {
		switch p.option {
		case "LEASE", "PERSIST":
			r.Lease = p.lease(r.Lease)
		case "TOKEN":
			r.Token = p.token("TOKEN")
		case "DETAILS":
			p.call.Details = true
		}
	}
	return r
}

func parseCancel(p *Parser) semaphore.Request {
	r := semaphore.Cancel{Key: p.key(), Holder: p.name("holder")}
	for p.nextOption() {
		r.Owner = p.name("OWNER")
	}
	return r
}

func parsePosition(p *Parser) semaphore.Request {
	return semaphore.Position{Key: p.key(), Holder: p.name("holder")}
}

func parseCheck(p *Parser) semaphore.Request {
	return semaphore.Check{Key: p.key(), Holder: p.name("holder"), Token: p.token("token")}
}

func parseCreate(p *Parser) semaphore.Request {
	r := semaphore.Create{Key: p.key(), Capacity: p.capacity("capacity"), User: p.user}
	for p.nextOption() {
		switch p.option {
		case "MINTOKEN":
			r.MinToken = p.integer("MINTOKEN", 0, semaphore.MaxMinToken)
		case "IFABSENT":
			r.IfAbsent = true
		default:
			parseSetting(p, &r.Settings)
		}
	}
	r.Settings = r.Settings.FillBursts(semaphore.Settings{})
	return r
}

func parseResize(p *Parser) semaphore.Request {
	r := semaphore.Resize{Key: p.key(), User: p.user}
	if p.atValue() {
		r.Capacity = semaphore.SomeInt(p.capacity("capacity"))
	}
	for p.nextOption() {
		switch p.option {
		case "IFREVISION":
			r.IfRevision = p.token("IFREVISION")
		case "RESET":
			r.Reset = true
		default:
			parseSetting(p, &r.Settings)
		}
	}

	switch {
	case r.Reset && r.Capacity.Set:
		p.failf("RESET cannot be combined with a capacity")
	case r.Reset:
		if template := p.templates.find(r.Key); template != nil {
			r.Capacity = template.Capacity
		}
	case !r.Capacity.Set && r.Settings == (semaphore.Settings{}):
		p.failf("SEM.RESIZE needs a capacity or a setting")
	case r.IfRevision == 0:
		r.Template = templateToCreate(p, r.Key, r.Capacity)
	}
	return r
}

// templateToCreate returns the template from which a change creates its semaphore if that is missing, or nil. capacity is the
// change's own. A key with a wildcard is more likely a pattern that was taken for a name.
func templateToCreate(p *Parser, key string, capacity semaphore.OptionalInt) *semaphore.Template {
	template := p.templates.find(key)
	if template == nil || strings.ContainsAny(key, "*?[") || (!template.Capacity.Set && !capacity.Set) {
		return nil
	}
	return template
}

// parseSetting reads the value of the current option into s. The value 0 switches a setting off.
func parseSetting(p *Parser, s *semaphore.Settings) {
	duration := func() semaphore.OptionalDuration {
		return semaphore.Some(p.duration(p.option, 0, semaphore.MaxDuration, ""))
	}
	switch p.option {
	case "LEASE":
		s.Lease = semaphore.Some(p.duration("LEASE", 0, p.bounds.MaxLease, ", the server's --max-lease"))
	case "MAXLEASE":
		s.MaxLease = duration()
	case "MAXHOLD":
		s.MaxHold = duration()
	case "QUARANTINE":
		s.Quarantine = duration()
	case "IDLE":
		s.Idle = duration()
	case "GROUPLIMIT":
		s.GroupLimit = semaphore.SomeInt(p.capacity("GROUPLIMIT"))
	case "MAXWAITERS":
		s.MaxWaiters = semaphore.SomeInt(p.capacity("MAXWAITERS"))
	case "RATE":
		s.Rate = parseBucket(p)
	case "BUDGET":
		s.Budget = parseBucket(p)
	case "GROUPRATE":
		s.GroupRate = parseBucket(p)
	case "GROUPBUDGET":
		s.GroupBudget = parseBucket(p)
	case "BURST":
		p.failf(misplacedBurst)
	}
	if s.MaxLease.Value > 0 && s.Lease.Value > s.MaxLease.Value {
		p.failf("LEASE exceeds MAXLEASE")
	}
}

// misplacedBurst is the error for a BURST that parseBucket has not read as part of its option.
const misplacedBurst = "BURST must directly follow a rate or budget, as in RATE n ms BURST b"

// parseBucket reads "n ms [BURST b]", the arguments of the current option, such as RATE or BUDGET. Burst is 0 if it
// is not given.
func parseBucket(p *Parser) semaphore.OptionalRate {
	amount := p.integer(p.option, 0, semaphore.MaxAmount)
	period := p.duration("the period of "+p.option, 0, semaphore.MaxPeriod, "")
	var burst int64
	if p.accept("BURST") {
		burst = p.integer("BURST", 1, semaphore.MaxAmount)
	}

	// "RATE 0 1000" could be meant to allow nothing, so it must not switch the limit off.
	switchesOff := amount == 0 && period == 0 && burst == 0
	isLimit := amount > 0 && period > 0
	if !switchesOff && !isLimit {
		p.failf("%[1]s needs an amount and a period above 0; %[1]s 0 0 switches it off", p.option)
	}
	return semaphore.OptionalRate{Set: true, Amount: amount, Period: period, Burst: burst}
}

func parseGroup(p *Parser) semaphore.Request {
	r := semaphore.SetGroup{Key: p.key(), Group: p.text("group"), User: p.user}
	for p.nextOption() {
		switch p.option {
		case "LIMIT":
			r.Limit = semaphore.SomeInt(p.capacity("LIMIT"))
		case "WEIGHT":
			r.Weight = semaphore.SomeInt(p.integer("WEIGHT", 1, semaphore.MaxWeight))
		case "RATE":
			r.Rate = parseBucket(p)
		case "BUDGET":
			r.Budget = parseBucket(p)
		case "BURST":
			p.failf(misplacedBurst)
		case "RESET":
			r.Reset = true
		case "CHAINED":
			r.Chained = true
		case "IFREVISION":
			r.IfRevision = p.token("IFREVISION")
		}
	}
	hasChange := r.Limit.Set || r.Weight.Set || r.Rate.Set || r.Budget.Set || r.Reset
	if !hasChange {
		p.failf("SEM.GROUP needs LIMIT, WEIGHT, RATE, BUDGET or RESET")
	}
	if r.Chained && r.IfRevision == 0 {
		p.failf("CHAINED needs IFREVISION")
	}
	if r.IfRevision == 0 && !r.Reset {
		r.Template = templateToCreate(p, r.Key, semaphore.OptionalInt{})
	}
	return r
}

func parsePause(p *Parser) semaphore.Request {
	r := semaphore.Pause{Key: p.key(), Duration: p.duration("the pause", 0, semaphore.MaxDuration, ""), User: p.user}
	for p.nextOption() {
		switch p.option {
		case "GROUP":
			r.Group = p.text("GROUP")
			r.HasGroup = true
		case "IFREVISION":
			r.IfRevision = p.token("IFREVISION")
		}
	}

	// Many clients report the same overload at once. All but one would fail, although their pauses commute.
	if r.IfRevision != 0 && r.Duration > 0 {
		p.failf("IFREVISION applies only to the end of a pause: SEM.PAUSE key 0")
	}
	if r.Duration > 0 {
		r.Template = templateToCreate(p, r.Key, semaphore.OptionalInt{})
	}
	return r
}

func parseDelete(p *Parser) semaphore.Request {
	r := semaphore.Delete{Key: p.key(), User: p.user}
	for p.nextOption() {
		r.Force = true
	}
	return r
}

func parseReconcile(p *Parser) semaphore.Request {
	r := semaphore.Reconcile{Key: p.key()}
	for p.nextOption() {
		r.Capacity = p.capacity("CAPACITY")
		r.Adopt = true
	}
	return r
}

func parseInfo(p *Parser) semaphore.Request { return semaphore.Inspect{Key: p.key()} }

func parseHolders(p *Parser) semaphore.Request {
	key := p.key()
	page := parsePage(p)
	return semaphore.Holders{Key: key, Cursor: page.cursor, Count: page.count, Holder: p.call.Holder, WithSlots: p.call.Details}
}

func parseWaiters(p *Parser) semaphore.Request {
	key := p.key()
	page := parsePage(p)
	return semaphore.Waiters{Key: key, Cursor: page.cursor, Count: page.count}
}

func parseGroups(p *Parser) semaphore.Request {
	key := p.key()
	page := parsePage(p)
	if !p.has("GROUP") {
		return semaphore.Groups{Key: key, Cursor: page.cursor, Count: page.count}
	}

	if page.cursor != 0 {
		p.failf("GROUP has only one page; leave out CURSOR")
	}
	p.call.Rows = 0 // one row does not count as a listing, so a pipeline of lookups is one batch
	return semaphore.Groups{Key: key, Count: 1, Group: page.group, HasGroup: true}
}

func parseScan(p *Parser) semaphore.Request {
	return semaphore.Scan{Cursor: p.cursor("cursor"), Count: parsePage(p).count}
}

// pageOptions are the options of a listing that only its request needs.
type pageOptions struct {
	cursor uint64
	count  int
	group  string
}

// parsePage reads the options of a listing.
func parsePage(p *Parser) pageOptions {
	page := pageOptions{count: semaphore.DefaultCount}
	for p.nextOption() {
		switch p.option {
		case "CURSOR":
			page.cursor = p.cursor("CURSOR")
		case "COUNT":
			// As in Redis's SCAN, it is a hint, so a large one is lowered rather than rejected.
			page.count = int(min(p.integer("COUNT", 1, 1<<62), semaphore.MaxCount))
		case "GROUP":
			page.group = p.text("GROUP")
		case "MATCH":
			p.call.Match = glob.Compile(p.text("MATCH"))
		case "HOLDER":
			p.call.Holder = p.name("HOLDER")
		case "DETAILS":
			p.call.Details = true
		}
	}
	p.call.Rows = page.count
	return page
}
