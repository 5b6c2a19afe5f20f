package command

import (
	"math"
	"reflect"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/semserver/semserver/semaphore"
)

var (
	testTable  = NewTable(Group{Name: "semaphore", Specs: BackendSpecs()})
	testBounds = Bounds{MaxWait: time.Hour, MaxLease: 24 * time.Hour}
)

func newTestParser() *Parser {
	var templates Templates
	templates.Set([]TemplateRule{capacityRule("api:*", 20), capacityRule("*:x", 3)})
	p := NewParser(&testBounds, &templates)
	p.SetClient(semaphore.Client{User: "default", Address: "127.0.0.1:51234"})
	return &p
}

func parse(words ...string) (Call, error) { return parseOn(newTestParser(), words...) }

func parseOn(p *Parser, words ...string) (Call, error) {
	spec, args, err := testTable.Lookup(Words(words...))
	if err != nil {
		return Call{}, err
	}
	call := Call{Spec: spec}
	err = p.Parse(&call, args)
	return call, err
}

func TestParse(t *testing.T) {
	ms := time.Millisecond
	for line, want := range map[string]semaphore.Request{
		"SEM.ACQUIRE k HOLDER h": semaphore.Acquire{Key: "k", Holder: "h", Permits: 1, Label: "127.0.0.1:51234"},
		"sem.acquire k details holder h permits 3 wait 3600000 lease 86400000 label l fresh capacity 5": semaphore.Acquire{
			Key: "k", Holder: "h", Permits: 3, Wait: time.Hour, Lease: 24 * time.Hour, Label: "l", NewToken: true, Create: true, Capacity: 5},
		"SEM.ACQUIRE k HOLDER h PERSIST WAIT 0":       semaphore.Acquire{Key: "k", Holder: "h", Permits: 1, Lease: semaphore.Persist, Label: "127.0.0.1:51234"},
		"SEM.ACQUIRE api:x HOLDER h LABEL l":          semaphore.Acquire{Key: "api:x", Holder: "h", Permits: 1, Template: capacityTemplate(20), Label: "l"},
		"SEM.ACQUIRE b:x HOLDER h LABEL l":            semaphore.Acquire{Key: "b:x", Holder: "h", Permits: 1, Template: capacityTemplate(3), Label: "l"},
		"SEM.ACQUIRE b:x HOLDER h LABEL l CAPACITY 9": semaphore.Acquire{Key: "b:x", Holder: "h", Permits: 1, Create: true, Capacity: 9, Template: capacityTemplate(3), Label: "l"},
		"SEM.CREATE k 0":                              semaphore.Create{Key: "k", User: "default"},
		"SEM.CREATE k 5 LEASE 1 MAXLEASE 2 MAXHOLD 3 QUARANTINE 0 IDLE 5 MINTOKEN 7 IFABSENT": semaphore.Create{
			Key: "k", User: "default", Capacity: 5, MinToken: 7, IfAbsent: true, Settings: semaphore.Settings{
				Lease: semaphore.Some(ms), MaxLease: semaphore.Some(2 * ms), MaxHold: semaphore.Some(3 * ms), Quarantine: semaphore.Some(0), Idle: semaphore.Some(5 * ms)}},
		"SEM.RELEASE k h":                semaphore.Release{Key: "k", Holder: "h"},
		"SEM.RELEASE k h TOKEN 7":        semaphore.Release{Key: "k", Holder: "h", Token: 7},
		"SEM.RENEW k h":                  semaphore.Renew{Key: "k", Holder: "h"},
		"SEM.RENEW k h TOKEN 7 LEASE 9":  semaphore.Renew{Key: "k", Holder: "h", Token: 7, Lease: 9 * ms},
		"SEM.RENEW k h PERSIST":          semaphore.Renew{Key: "k", Holder: "h", Lease: semaphore.Persist},
		"SEM.POSITION k h":               semaphore.Position{Key: "k", Holder: "h"},
		"SEM.CANCEL k h":                 semaphore.Cancel{Key: "k", Holder: "h"},
		"SEM.CHECK k h 9007199254740991": semaphore.Check{Key: "k", Holder: "h", Token: semaphore.MaxCapacity},
		"SEM.RECONCILE k":                semaphore.Reconcile{Key: "k"},
		"SEM.RECONCILE k CAPACITY 4":     semaphore.Reconcile{Key: "k", Adopt: true, Capacity: 4},
		"SEM.RESIZE k 9007199254740991":  semaphore.Resize{Key: "k", User: "default", Capacity: semaphore.SomeInt(semaphore.MaxCapacity)},
		"SEM.INFO k":                     semaphore.Inspect{Key: "k"},
		"SEM.HOLDERS k":                  semaphore.Holders{Key: "k", Count: semaphore.DefaultCount},
		"SEM.HOLDERS k COUNT 9999999 CURSOR 18446744073709551615": semaphore.Holders{Key: "k", Cursor: math.MaxUint64, Count: semaphore.MaxCount},
		"SEM.WAITERS k CURSOR 0 COUNT 1":                          semaphore.Waiters{Key: "k", Count: 1},
		"SEM.SCAN 5 MATCH a* COUNT 2":                             semaphore.Scan{Cursor: 5, Count: 2},
		"SEM.DELETE k":                                            semaphore.Delete{Key: "k", User: "default"},
		"SEM.DELETE k FORCE":                                      semaphore.Delete{Key: "k", User: "default", Force: true},

		"SEM.ACQUIRE k HOLDER h LABEL l GROUP g PRIORITY 86400000 MAXWAITERS 3": semaphore.Acquire{
			Key: "k", Holder: "h", Permits: 1, Label: "l", Group: "g", Priority: 24 * time.Hour, MaxWaiters: 3},
		"SEM.CREATE k 0 GROUPLIMIT 1 RATE 2 3 MAXWAITERS 0": semaphore.Create{Key: "k", User: "default", Settings: semaphore.Settings{
			GroupLimit: semaphore.SomeInt(1), MaxWaiters: semaphore.SomeInt(0), Rate: semaphore.NewRate(2, 3*ms, 0)}},
		"SEM.RESIZE k GROUPRATE 2 3 BURST 4 GROUPBUDGET 100 6": semaphore.Resize{Key: "k", User: "default", Settings: semaphore.Settings{
			GroupRate: semaphore.NewRate(2, 3*ms, 4), GroupBudget: semaphore.OptionalRate{Set: true, Amount: 100, Period: 6 * ms}}},
		"SEM.RESIZE k RATE 0 0":          semaphore.Resize{Key: "k", User: "default", Settings: semaphore.Settings{Rate: semaphore.OptionalRate{Set: true}}},
		"SEM.GROUP k g LIMIT 0 WEIGHT 2": semaphore.SetGroup{Key: "k", User: "default", Group: "g", Limit: semaphore.SomeInt(0), Weight: semaphore.SomeInt(2)},
		"SEM.GROUP k g RESET":            semaphore.SetGroup{Key: "k", User: "default", Group: "g", Reset: true},
		"SEM.GROUPS k CURSOR 4 COUNT 2":  semaphore.Groups{Key: "k", Cursor: 4, Count: 2},
		"SEM.PAUSE k 7":                  semaphore.Pause{Key: "k", User: "default", Duration: 7 * ms},

		"SEM.PAUSE k 7 GROUP g":                     semaphore.Pause{Key: "k", User: "default", Duration: 7 * ms, Group: "g", HasGroup: true},
		"SEM.ACQUIRE k HOLDER h LABEL l COST 12000": semaphore.Acquire{Key: "k", Holder: "h", Permits: 1, Label: "l", Cost: 12000},
		"SEM.RELEASE k h COST 0":                    semaphore.Release{Key: "k", Holder: "h", Cost: semaphore.SomeInt(0)},
		"SEM.RELEASE k h COST 9223372036854775807":  semaphore.Release{Key: "k", Holder: "h", Cost: semaphore.SomeInt(semaphore.MaxAmount)},
		"SEM.CREATE k 0 RATE 2 3 BURST 4 BUDGET 5 6 burst 7": semaphore.Create{Key: "k", User: "default", Settings: semaphore.Settings{
			Rate: semaphore.NewRate(2, 3*ms, 4), Budget: semaphore.NewBudget(5, 6*ms, 7)}},
		"SEM.RESIZE k BUDGET 1000000000000 2678400000 RATE 2 3 BURST 4": semaphore.Resize{Key: "k", User: "default", Settings: semaphore.Settings{
			Rate: semaphore.NewRate(2, 3*ms, 4), Budget: semaphore.OptionalRate{Set: true, Amount: semaphore.MaxAmount, Period: semaphore.MaxPeriod}}},
		"SEM.GROUP k g RATE 0 0 BUDGET 5 6 BURST 7": semaphore.SetGroup{
			Key: "k", User: "default", Group: "g", Rate: semaphore.OptionalRate{Set: true}, Budget: semaphore.NewBudget(5, 6*ms, 7)},
	} {
		got, err := parse(strings.Fields(line)...)
		if err != nil || !reflect.DeepEqual(got.Request, want) {
			t.Errorf("%s:\ngot  %+v, %v\nwant %+v", line, got.Request, err, want)
		}
	}
}

func TestParseErrors(t *testing.T) {
	long := strings.Repeat("x", semaphore.MaxName+1)
	for line, want := range map[string]string{
		"SEM.ACQUIRE k HOLDER":                       "HOLDER needs a value",
		"SEM.ACQUIRE k NONSENSE 1":                   "unknown option 'NONSENSE'; SEM.HELP shows the syntax",
		"SEM.ACQUIRE k FORCE":                        "unknown option 'FORCE'; SEM.HELP shows the syntax",
		"SEM.ACQUIRE k LEASE 5000 LEASE 6000":        "LEASE is given twice",
		"SEM.ACQUIRE k HOLDER h LEASE 5 PERSIST":     "LEASE and PERSIST are mutually exclusive",
		"SEM.ACQUIRE k PERSIST":                      "PERSIST needs a HOLDER, so that the permit can be released if the reply is lost",
		"SEM.ACQUIRE k PERMITS 0":                    "PERMITS must be a whole number from 1 to 9007199254740991",
		"SEM.ACQUIRE k PERMITS 9007199254740992":     "PERMITS must be a whole number from 1 to 9007199254740991",
		"SEM.ACQUIRE k PERMITS 18446744073709551616": "PERMITS must be a whole number from 1 to 9007199254740991",
		"SEM.ACQUIRE k CAPACITY 0":                   "CAPACITY must be a whole number from 1 to 9007199254740991",
		"SEM.ACQUIRE k WAIT +1":                      "WAIT must be a whole number of milliseconds from 0 to 3600000, the server's --max-wait",
		"SEM.ACQUIRE k WAIT 3600001":                 "WAIT must be a whole number of milliseconds from 0 to 3600000, the server's --max-wait",
		"SEM.ACQUIRE k LEASE 0":                      "LEASE must be a whole number of milliseconds from 1 to 86400000, the server's --max-lease",
		"SEM.ACQUIRE k LEASE 1.5":                    "LEASE must be a whole number of milliseconds from 1 to 86400000, the server's --max-lease",
		"SEM.ACQUIRE k LEASE 9223372036854775808":    "LEASE must be a whole number of milliseconds from 1 to 86400000, the server's --max-lease",
		"SEM.ACQUIRE k LEASE 86400001":               "LEASE must be a whole number of milliseconds from 1 to 86400000, the server's --max-lease",
		"SEM.ACQUIRE k HOLDER " + long:               "HOLDER is longer than 1024 bytes",
		"SEM.ACQUIRE k LABEL " + long:                "LABEL is longer than 1024 bytes",
		"SEM.ACQUIRE " + long:                        "key is longer than 1024 bytes",
		"SEM.CREATE k many":                          "capacity must be a whole number from 0 to 9007199254740991",
		"SEM.CREATE k 1 LEASE 9 MAXLEASE 8":          "LEASE exceeds MAXLEASE",
		"SEM.CREATE k 1 MINTOKEN 4503599627370497":   "MINTOKEN must be a whole number from 0 to 4503599627370496",
		"SEM.CREATE k 1 IFABSENT IFABSENT":           "IFABSENT is given twice",
		"SEM.RESIZE k 1 MAXHOLD -1":                  "MAXHOLD must be a whole number of milliseconds from 0 to 3153600000000",
		"SEM.RESIZE k 1 MINTOKEN 1":                  "unknown option 'MINTOKEN'; SEM.HELP shows the syntax",
		"SEM.RELEASE k h TOKEN 0":                    "TOKEN must be a whole number from 1 to 9007199254740991",
		"SEM.CHECK k h 0":                            "token must be a whole number from 1 to 9007199254740991",
		"SEM.RENEW k h LEASE 0":                      "LEASE must be a whole number of milliseconds from 1 to 86400000, the server's --max-lease",
		"SEM.RENEW k h PERSIST LEASE 1":              "LEASE and PERSIST are mutually exclusive",
		"SEM.ACQUIRE k PRIORITY 86400001":            "PRIORITY must be a whole number of milliseconds from 0 to 86400000",
		"SEM.ACQUIRE k GROUP " + long:                "GROUP is longer than 1024 bytes",
		"SEM.CREATE k 1 RATE 1000000000001 1":        "RATE must be a whole number from 0 to 1000000000000",
		"SEM.CREATE k 1 BUDGET 1 2678400001":         "the period of BUDGET must be a whole number of milliseconds from 0 to 2678400000",
		"SEM.CREATE k 1 BUDGET 0 5":                  "BUDGET needs an amount and a period above 0; BUDGET 0 0 switches it off",
		"SEM.CREATE k 1 RATE 0 0 BURST 1":            "RATE needs an amount and a period above 0; RATE 0 0 switches it off",
		"SEM.CREATE k 1 RATE 1 1 BURST 0":            "BURST must be a whole number from 1 to 1000000000000",
		"SEM.CREATE k 1 RATE 1 1 BURST":              "BURST needs a value",
		"SEM.CREATE k 1 RATE 1 1 BURST 1 BURST 2":    misplacedBurst,
		"SEM.RESIZE k 1 RATE 1 1 IDLE 1 BURST 2":     misplacedBurst,
		"SEM.GROUP k g BURST 2":                      misplacedBurst,
		"SEM.GROUP k g BUDGET 1 1 BUDGET 1 1":        "BUDGET is given twice",
		"SEM.ACQUIRE k COST 0":                       "COST must be a whole number from 1 to 9007199254740991",
		"SEM.RELEASE k h COST -1":                    "COST must be a whole number from 0 to 9223372036854775807",
		"SEM.PAUSE k 1 GROUP":                        "GROUP needs a value",
		"SEM.CREATE k 1 RATE 5":                      "the period of RATE needs a value",
		"SEM.CREATE k 1 RATE 5 0":                    "RATE needs an amount and a period above 0; RATE 0 0 switches it off",
		"SEM.GROUP k g":                              "SEM.GROUP needs LIMIT, WEIGHT, RATE, BUDGET or RESET",
		"SEM.GROUP k g WEIGHT 0":                     "WEIGHT must be a whole number from 1 to 100",
		"SEM.PAUSE k -1":                             "the pause must be a whole number of milliseconds from 0 to 3153600000000",
		"SEM.SCAN x":                                 "cursor must be 0 or a cursor from an earlier reply",
		"SEM.SCAN 0 COUNT 0":                         "COUNT must be a whole number from 1 to 4611686018427387904",
		"SEM.HOLDERS k CURSOR -1":                    "CURSOR must be 0 or a cursor from an earlier reply",
	} {
		_, err := parse(strings.Fields(line)...)
		if err == nil || err.Error() != "ERR "+want {
			t.Errorf("%.60s:\ngot  %v\nwant ERR %s", line, err, want)
		}
	}
	for _, words := range [][]string{{"SEM.ACQUIRE", ""}, {"SEM.RELEASE", "k", ""}, {"SEM.ACQUIRE", "k", "HOLDER", ""}, {"SEM.ACQUIRE", "k", "LEASE", ""}} {
		if _, err := parse(words...); err == nil {
			t.Errorf("%q was accepted", words)
		}
	}
}

func TestGeneratedHoldersDiffer(t *testing.T) {
	a, _ := parse("SEM.ACQUIRE", "k")
	b, _ := parse("SEM.ACQUIRE", "k")
	x, y := a.Request.(semaphore.Acquire), b.Request.(semaphore.Acquire)
	if x.Holder == y.Holder || !x.GeneratedHolder || len(x.Holder) < 22 {
		t.Errorf("got holders %q and %q, generated %v", x.Holder, y.Holder, x.GeneratedHolder)
	}
}

func TestKeyCache(t *testing.T) {
	c := newTestParser()
	for _, key := range []string{"a", "a", "b", "a", "aa", "a", "", "", "a", strings.Repeat("a", semaphore.MaxName+1), "a"} {
		got, err := parseOn(c, "SEM.INFO", key)
		if valid := key != "" && len(key) <= semaphore.MaxName; (err == nil) != valid || valid && got.Request.Semaphore() != key {
			t.Errorf("key %.9q: got %+v, %v", key, got.Request, err)
		}
	}
}

func FuzzParse(f *testing.F) {
	f.Add("SEM.ACQUIRE k HOLDER h WAIT 5 LEASE 7 CAPACITY 3 DETAILS")
	f.Add("SEM.CREATE k 5 LEASE 1 MAXLEASE 2 MAXHOLD 3 QUARANTINE 0 IDLE 5 MINTOKEN 7 IFABSENT")
	f.Add("SEM.GROUP k g RATE 1 2 BURST 3 BUDGET 4 5")
	f.Add("SEM.RENEW k h PERSIST TOKEN 9")
	f.Add("SEM.SCAN 0 MATCH [a COUNT 99")
	c := newTestParser()
	f.Fuzz(func(t *testing.T, line string) {
		got, _ := parseOn(c, strings.Split(line, " ")...)
		r, ok := got.Request.(semaphore.Acquire)
		if ok && (r.Key == "" || r.Holder == "" || r.Permits < 1 || r.Wait < 0 || r.Wait > testBounds.MaxWait && !r.Async ||
			r.Lease < semaphore.Persist || r.Lease > testBounds.MaxLease) {
			t.Fatalf("accepted %+v", r)
		}
	})
}

func TestParseUint(t *testing.T) {
	for in, want := range map[string]uint64{
		"0": 0, "007": 7, "9223372036854775808": 1 << 63, "18446744073709551615": math.MaxUint64, strings.Repeat("0", 40) + "5": 5,
	} {
		if got, ok := parseUint([]byte(in)); !ok || got != want {
			t.Errorf("%s: got %d, %v; want %d", in, got, ok, want)
		}
	}
	for _, in := range []string{"", "-1", "+1", " 1", "1 ", "1e3", "0x1", "1_0", "/", ":", "18446744073709551616", "18446744073709551620", "99999999999999999999", "184467440737095516150"} {
		if got, ok := parseUint([]byte(in)); ok {
			t.Errorf("%q was read as %d", in, got)
		}
	}
}

func TestPrivilegedOptionsAreInTheUsage(t *testing.T) {
	for _, spec := range testTable.All() {
		if spec.privileged != nil && !slices.Contains(spec.options, spec.privileged.option) {
			t.Errorf("%s: %s is missing from the usage", spec.Name, spec.privileged.option)
		}
	}
}
