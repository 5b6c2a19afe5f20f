package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"os/signal"
	"syscall"
	"time"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/semserver/semserver/client"
	"github.com/semserver/semserver/cmd/semctl/internal/run"
	"github.com/semserver/semserver/cmd/semctl/internal/termtext"
)

func (a *app) acquireCommand() *cobra.Command {
	var request requestFlags
	var showSlots bool
	cmd := &cobra.Command{
		Use:   "acquire NAME",
		Short: "Acquire a permit without renewing it",
		Long: `Acquire a permit and exit. The permit stays held until it is released or its
lease expires. To guard a single command, use "semctl run" instead.

Repeating the command with the same --holder returns the same permit and
restarts its lease. Exits with status 75 if no permit is available.`,
		Example:           "  semctl acquire reboot --holder host-7 --persist --wait 5m",
		ValidArgsFunction: a.complete(semaphoreNames),
		PreRunE:           request.validate,
		RunE: a.withSemaphore(func(ctx context.Context, c *client.Client, args []string) error {
			signal.Ignore(syscall.SIGPIPE) // a closed stdout must not kill semctl before detachOrRelease
			name := args[0]
			p, err := c.Acquire(ctx, name, request.options()...)
			noPermit, refused := errors.AsType[*client.NoPermitError](err)
			switch {
			case err == nil:
				err = detachOrRelease(p, a.printGrant(p, request.permits, showSlots))
			case refused && !errors.Is(err, client.ErrQueueFull):
				err = a.printNoPermit(noPermit)
			default:
				return err
			}
			if actual, warning := run.CapacityWarning(ctx, c, name, request.capacity); warning != "" {
				a.log(object{{"event", "capacity"}, {"semaphore", name}, {"capacity", actual}}, termtext.Quote(name)+": "+warning)
			}
			return err
		}),
	}
	request.define(cmd.Flags(), "0s")
	cmd.Flags().BoolVar(&showSlots, "slots", false, "print all slots, not only the first")
	return cmd
}

func (a *app) printGrant(p *client.Permit, permits int64, showSlots bool) error {
	o := object{{"semaphore", p.Name()}, {"granted", true}, {"permits", permits}}.with(wireGrant(p))
	rows := []row{{"holder", p.Holder()}, {"token", p.Token()}, {"slot", p.Slot()}, {"permits", permits}, {"expires", p.Lease()}}
	if p.Replayed() {
		rows = append(rows, row{"replayed", "yes (already held)"})
	}
	if showSlots {
		rows = append(rows, row{"slots", run.FormatSlots(p)})
	}
	return a.print(o, formatTable(rows...))
}

func (a *app) printNoPermit(err *client.NoPermitError) error {
	o := object{{"semaphore", err.Name}, {"granted", false}}
	if err.RetryAfter > 0 {
		o = append(o, member{"retry_after_ms", millis(err.RetryAfter)})
	}
	return a.printNegative(exitNoPermit, o, err.Error())
}

// detachOrRelease leaves a permit held after it has been printed. If printing failed, it releases a
// new permit, because the user may not know its holder ID.
func detachOrRelease(p *client.Permit, printErr error) error {
	if printErr != nil && !p.Replayed() {
		_ = p.Release() // otherwise the lease expires
		return printErr
	}
	return cmp.Or(printErr, p.Detach())
}

// requestFlags are the flags that acquire and run share. Zero values are left to the server.
type requestFlags struct {
	capacity, permits int64
	wait, lease       time.Duration
	holder, label     string
	fresh, persist    bool
	group             string
	priority          time.Duration
	maxWaiters        int64
}

func (r *requestFlags) define(flags *pflag.FlagSet, defaultWait string) {
	define(flags, &r.capacity, "capacity", "", intAtLeast(1), "create the semaphore with `n` permits if it does not exist")
	define(flags, &r.permits, "permits", "1", intAtLeast(1), "acquire `n` permits at once")
	define(flags, &r.wait, "wait", defaultWait, durationAtLeast(0), "maximum `time` in the queue")
	define(flags, &r.lease, "lease", "", durationAtLeast(client.MinLease),
		"`time` until the permit expires unless renewed (default: set by the semaphore or server)")
	flags.StringVar(&r.holder, "holder", "", "holder `id` (default: generated)")
	flags.BoolVar(&r.fresh, "fresh", false, "take over the permit of --holder, with a new fencing token")
	flags.StringVar(&r.label, "label", "", "`text` to show in lists of holders and waiters")
	flags.StringVar(&r.group, "group", "", "`name` of the tenant; groups share the permits fairly")
	define(flags, &r.priority, "priority", "", durationAtLeast(0), "head start in the group's queue, as a `time` of up to 24h")
	define(flags, &r.maxWaiters, "max-waiters", "", intAtLeast(1), "do not wait if the group already has `n` waiters")
	flags.BoolVar(&r.persist, "persist", false, "never expire; requires --holder")
}

func (r *requestFlags) validate(cmd *cobra.Command, _ []string) error {
	switch {
	case r.persist && r.holder == "":
		return errors.New("--persist requires --holder, so that you can release the permit later")
	case r.fresh && r.holder == "":
		return errors.New("--fresh requires --holder")
	}
	return conflicts(cmd, "lease", "persist")
}

func (r *requestFlags) options() []client.Option {
	options := []client.Option{
		client.Permits(r.permits), client.Wait(r.wait), client.Label(r.label),
		client.Group(r.group), client.Priority(r.priority), client.MaxWaiters(r.maxWaiters),
	}
	add := func(given bool, option client.Option) {
		if given {
			options = append(options, option)
		}
	}
	host, _ := os.Hostname()
	add(r.holder == "", client.HolderPrefix(fmt.Sprintf("%s-%d-", cmp.Or(host, "semctl"), os.Getpid())))
	add(r.holder != "", client.Holder(r.holder))
	add(r.capacity != 0, client.Capacity(r.capacity))
	add(r.lease != 0, client.Lease(r.lease))
	add(r.persist, client.Persist())
	add(r.fresh, client.Takeover())
	return options
}
