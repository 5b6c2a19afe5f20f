package main

import (
	"context"
	"fmt"
	"strings"

	"github.com/spf13/pflag"

	"github.com/semserver/semserver/client"
	"github.com/semserver/semserver/cmd/internal/semfile"
	"github.com/semserver/semserver/cmd/semctl/internal/settings"
	"github.com/semserver/semserver/cmd/semctl/internal/termtext"
	"github.com/semserver/semserver/internal/admin"
)

// settingsFlags are the flags that create and resize share. Their names and parsers are those of the keys in a settings file.
type settingsFlags struct {
	client.Settings // has the rates and budgets only after complete

	own      bucketFlags
	perGroup bucketFlags
}

func (s *settingsFlags) define(flags *pflag.FlagSet) {
	parse := optional(semfile.ParseDuration)
	define(flags, &s.Lease, "lease", "", parse, "default lease `time`")
	define(flags, &s.MaxLease, "max-lease", "", parse, "maximum lease `time` that a client may request")
	define(flags, &s.MaxHold, "max-hold", "", parse, "maximum `time` to hold a permit, including renewals")
	define(flags, &s.Quarantine, "quarantine", "", parse, "`time` before an expired permit is granted again")
	define(flags, &s.Idle, "idle", "", parse, "delete the semaphore after this much idle `time`")
	define(flags, &s.GroupLimit, "group-limit", "", optional(semfile.ParseLimit), "at most `n` permits per group; 0 for no limit")
	define(flags, &s.MaxWaiters, "max-waiters", "", optional(semfile.ParseLimit), "at most `n` waiters per group; 0 for no limit")
	s.own.define(flags, bucketWording{zero: "no limit", burst: "a twentieth"})
	s.perGroup.define(flags, bucketWording{prefix: "group-", scope: " per group", zero: "no limit", burst: "all"})
}

// complete joins each rate and budget with its burst.
func (s *settingsFlags) complete() (err error) {
	s.Rate, s.Budget, err = s.own.values()
	if err != nil {
		return err
	}
	s.GroupRate, s.GroupBudget, err = s.perGroup.values()
	return err
}

// bucketFlags are the flags for a rate and a budget.
type bucketFlags struct {
	prefix      string       // of their names
	rate        *client.Rate // nil unless the flag is given
	rateBurst   int64        // 0 unless the flag is given
	budget      *client.Rate
	budgetBurst int64
}

// bucketWording is how the flags for the buckets of a semaphore, of all its groups and of one group differ.
type bucketWording struct {
	prefix string // of the names
	scope  string // follows the amount in the help
	zero   string // what an amount of 0 stands for
	burst  string // the part of the budget that is its default burst
}

func (b *bucketFlags) define(flags *pflag.FlagSet, wording bucketWording) {
	prefix := wording.prefix
	b.prefix = prefix

	define(flags, &b.rate, prefix+"rate", "", optional(parseRate),
		"at most `n/time` grants"+wording.scope+", such as 950/1m; 0 for "+wording.zero)
	define(flags, &b.rateBurst, prefix+"rate-burst", "", semfile.ParseAmount,
		"let --"+prefix+"rate save up for `n` grants at once (initially 1)")
	define(flags, &b.budget, prefix+"budget", "", optional(parseRate),
		"costs of at most `n/time`"+wording.scope+", such as 1800000/1m; 0 for "+wording.zero)
	define(flags, &b.budgetBurst, prefix+"budget-burst", "", semfile.ParseAmount,
		"let --"+prefix+"budget save up `n` tokens (initially "+wording.burst+" of it)")
}

// values returns the rate and the budget with their bursts. Each is nil if its flag is not given.
func (b *bucketFlags) values() (rate, budget *client.Rate, err error) {
	rate, err = withBurst(b.prefix+"rate", b.rate, b.rateBurst)
	if err != nil {
		return nil, nil, err
	}
	budget, err = withBurst(b.prefix+"budget", b.budget, b.budgetBurst)
	return rate, budget, err
}

func withBurst(flag string, rate *client.Rate, burst int64) (*client.Rate, error) {
	if burst == 0 {
		return rate, nil
	}
	if rate == nil || rate.Amount == 0 {
		return nil, fmt.Errorf("--%[1]s-burst requires a --%[1]s above 0 in the same command", flag)
	}
	return &client.Rate{Amount: rate.Amount, Period: rate.Period, Burst: burst}, nil
}

func parseRate(s string) (client.Rate, error) {
	amount, period, err := semfile.ParseRate(s)
	return client.Rate{Amount: amount, Period: period}, err
}

// printSettings prints the settings that a semaphore has after a change.
func printSettings(ctx context.Context, c *client.Client, out *printer, name string) error {
	subject := object{{"semaphore", name}}
	info, err := c.Info(ctx, name)
	if err != nil {
		return printUnread(out, subject, err)
	}

	text := fmt.Sprintf("%s; in use %d, available %d", formatValues(settings.Values(info)), info.InUse, info.Available)
	return out.print(append(subject, infoObject(info)...), text)
}

// changeMissing sends a change for a semaphore that does not exist, and so has no revision to name. The server creates it if
// a template matches.
func changeMissing(ctx context.Context, c *client.Client, out *printer, name string, change admin.Change) error {
	if err := admin.Send(ctx, c, change); err != nil {
		return err
	}
	logCreated(out, name)
	return nil
}

// logCreated lets the user notice a typo in a name.
func logCreated(out *printer, name string) {
	out.log(object{{"event", "created"}, {"semaphore", name}}, termtext.Quote(name)+": created from template")
}

// printUnread reports a change whose result cannot be read, for example without the permission to. The command has
// succeeded all the same.
func printUnread(out *printer, subject object, err error) error {
	out.log(object{{"event", "unread"}, {"error", err.Error()}}, "cannot read the resulting settings: "+err.Error())
	return out.print(subject, "done")
}

// formatValues lists settings under the names of their flags.
func formatValues(values []semfile.Value) string {
	texts := make([]string, len(values))
	for i, v := range values {
		texts[i] = v.Key + " " + v.Text
	}
	return strings.Join(texts, ", ")
}
