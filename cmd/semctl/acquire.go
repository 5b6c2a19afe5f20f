package main

import (
	"cmp"
	"context"
	"errors"
	"os/signal"
	"syscall"
	"time"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/semserver/semserver/client"
	"github.com/semserver/semserver/cmd/internal/semfile"
	"github.com/semserver/semserver/cmd/semctl/internal/run"
	"github.com/semserver/semserver/cmd/semctl/internal/termtext"
)

type acquireOptions struct {
	limit     run.Limit
	request   requestFlags
	persist   bool
	showSlots bool
}

func newAcquireCommand(a *app) *cobra.Command {
	var opts acquireOptions
	cmd := &cobra.Command{
		Use:   "acquire NAME",
		Short: "Acquire a permit without renewing it",
		Long: `Acquire a permit and exit. The permit stays held until it is released or its
lease expires. To guard a single command, use "semctl run" instead.

Repeating the command with the same --holder returns the same permit and
restarts its lease. Exits with status 75 if no permit is available.`,
		Example:           "  semctl acquire reboot --holder host-7 --persist --wait 5m",
		ValidArgsFunction: a.complete(semaphoreNames),
		PreRunE:           opts.validate,
		RunE:              a.withSemaphore(opts.run),
	}

	flags := cmd.Flags()
	define(flags, &opts.limit.Capacity, "capacity", "", intAtLeast(1), "limit the semaphore to `n` permits, and create it if necessary")
	define(flags, &opts.limit.Permits, "permits", "1", intAtLeast(1), "acquire `n` permits at once")
	opts.request.define(flags, "0s")
	flags.BoolVar(&opts.persist, "persist", false, "never expire; requires --holder")
	flags.BoolVar(&opts.showSlots, "slots", false, "print all slots, not only the first")
	return cmd
}

func (opts *acquireOptions) validate(cmd *cobra.Command, _ []string) error {
	if opts.persist && opts.request.holder == "" {
		return errors.New("--persist requires --holder, so that you can release the permit later")
	}
	if err := opts.request.validate(); err != nil {
		return err
	}
	return conflicts(cmd, "lease", "persist")
}

func (opts *acquireOptions) run(ctx context.Context, c *client.Client, out *printer, args []string) error {
	// If stdout is closed, SIGPIPE would kill semctl before it can release the permit that it failed to print.
	signal.Ignore(syscall.SIGPIPE)

	opts.limit.Name = args[0]
	options := append(opts.request.options(), opts.limit.Options()...)
	options = append(options, client.Wait(opts.request.wait))
	if opts.persist {
		options = append(options, client.Lease(client.Forever))
	}

	p, err := c.Acquire(ctx, opts.limit.Name, options...)
	noPermit, refused := errors.AsType[*client.NoPermitError](err)
	switch {
	case err == nil:
		printErr := opts.printGrant(out, p)
		err = opts.request.detachOrRelease(p, printErr)
	case refused && !errors.Is(err, client.ErrQueueFull):
		o := append(object{{"semaphore", noPermit.Name}, {"granted", false}}, refusalMembers(noPermit)...)
		err = out.printNegative(exitNoPermit, o, noPermit.Error())
	default:
		return err
	}

	// Check the capacity after a refusal too, because a lower one than the user expects may be the reason.
	actual, warning := opts.limit.CapacityWarning(ctx, c)
	if warning != "" {
		o := object{{"event", "capacity"}, {"semaphore", opts.limit.Name}, {"capacity", actual}}
		out.log(o, termtext.Quote(opts.limit.Name)+": warning: "+warning)
	}
	return err
}

func (opts *acquireOptions) printGrant(out *printer, p *client.Permit) error {
	permits := opts.limit.Permits
	o := object{{"semaphore", p.Name()}, {"granted", true}, {"permits", permits}}.with(wireGrant(p))

	rows := []row{
		{"holder", p.Holder()},
		{"token", p.Token()},
		{"slot", p.Slot()},
		{"permits", permits},
		{"expires", p.Lease()},
	}
	if p.Replayed() {
		rows = append(rows, row{"replayed", "yes (already held)"})
	}
	if opts.showSlots {
		rows = append(rows, row{"slots", run.FormatSlots(p)})
	}
	return out.print(o, formatTable(rows...))
}

// refusalMembers returns what the server has said about a refusal.
func refusalMembers(err *client.NoPermitError) object {
	var o object
	if err.RetryAfter > 0 {
		o = append(o, member{"retry_after_ms", millis(err.RetryAfter)})
	}
	if err.WaitReason != client.WaitNone {
		o = append(o, member{"wait_reason", string(err.WaitReason)})
	}
	return o
}

// detachOrRelease leaves a permit held after it has been printed. If printing failed, it releases a
// new permit, because the user may not know its holder ID.
func (r *requestFlags) detachOrRelease(p *client.Permit, printErr error) error {
	otherMayUseIt := p.Replayed() || r.fresh
	if printErr != nil && !otherMayUseIt {
		p.Settle(0)
		_ = p.Release() // if this fails too, the lease expires
		return printErr
	}
	_, detachErr := p.Detach()
	return cmp.Or(printErr, detachErr)
}

// requestFlags are the flags that acquire, run and proxy share. Zero values are left to the server. The proxy has only some
// of them, and defines those with its own help texts.
type requestFlags struct {
	cost       int64
	wait       time.Duration
	lease      time.Duration
	holder     string
	fresh      bool
	label      string
	group      string
	priority   time.Duration
	maxWaiters int64
}

func (r *requestFlags) define(flags *pflag.FlagSet, defaultWait string) {
	define(flags, &r.cost, "cost", "", semfile.ParseAmount, "charge an estimated cost of `n` to the budget (default 1)")
	define(flags, &r.wait, "wait", defaultWait, durationAtLeast(0), "maximum `time` in the queue")
	define(flags, &r.lease, "lease", "", durationAtLeast(client.MinLease),
		"`time` until the permit expires unless renewed (default: set by the semaphore or server)")
	flags.StringVar(&r.holder, "holder", "", "holder `id` (default: generated)")
	flags.BoolVar(&r.fresh, "fresh", false, "take over the permit of --holder, with a new fencing token")
	flags.StringVar(&r.label, "label", "", "`text` to show in lists of holders and waiters")
	flags.StringVar(&r.group, "group", "", "`name` of the tenant; groups share the permits fairly")
	define(flags, &r.priority, "priority", "", durationAtLeast(0), "queue within the group as if it had arrived this much `time` earlier, up to 24h")
	define(flags, &r.maxWaiters, "max-waiters", "", intAtLeast(1), "do not wait if the group already has `n` waiters")
}

func (r *requestFlags) validate() error {
	if r.fresh && r.holder == "" {
		return errors.New("--fresh requires --holder")
	}
	return nil
}

// options converts all flags but --wait, which run shares between its semaphores.
func (r *requestFlags) options() []client.Option {
	options := []client.Option{
		client.Group(r.group),
		client.Priority(r.priority),
		client.MaxWaiters(r.maxWaiters),
	}
	if r.holder != "" {
		options = append(options, client.Holder(r.holder))
	}
	if r.label != "" { // an empty label would replace the proxy's default
		options = append(options, client.Label(r.label))
	}
	if r.cost != 0 {
		options = append(options, client.Cost(r.cost))
	}
	if r.lease != 0 {
		options = append(options, client.Lease(r.lease))
	}
	if r.fresh {
		options = append(options, client.Takeover())
	}
	return options
}
