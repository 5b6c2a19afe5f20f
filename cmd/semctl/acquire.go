package main

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/semserver/semserver/client"
	"github.com/semserver/semserver/cmd/semctl/internal/guard"
	"github.com/semserver/semserver/cmd/semctl/internal/remote"
)

type acquireCommand struct {
	keyArgument
	Holder   string         `placeholder:"ID" help:"Id to hold under (default: a fresh one, which is printed)."`
	Permits  int64          `default:"1" placeholder:"N" help:"How many, all or none (default: ${default})."`
	Lease    *time.Duration `xor:"lease" placeholder:"TIME" help:"How long they are held unless renewed (default: the semaphore's or the server's)."`
	Persist  bool           `xor:"lease" help:"Without end, until they are released. Needs --holder."`
	Wait     time.Duration  `default:"0s" placeholder:"TIME" help:"How long to wait in line (default: not at all)."`
	Capacity *int64         `placeholder:"N" help:"Create the semaphore with this capacity if there is none."`
	Label    string         `placeholder:"TEXT" help:"What listings show in place of this program's address."`
	Fresh    bool           `help:"If the holder holds already: a new token and a new lease, so that whoever used the id before is fenced off. Needs --holder."`
	Slots    bool           `help:"Print every slot."`
}

// Help is printed below the summary.
func (*acquireCommand) Help() string {
	return `The permits stay until they are released, or until the lease ends: nobody renews them. For one command, "semctl run" does all of that. Asking again with the same holder takes nothing twice, and begins the lease anew. Exit status 75: no permit in time.`
}

func (c *acquireCommand) Run(ctx context.Context, s *session) error {
	options, err := c.options()
	if err != nil {
		return err
	}
	asked, err := s.client()
	if err != nil {
		return err
	}
	defer func() { _ = asked.Close() }() // nothing is to be sent any more
	p, err := asked.Acquire(ctx, c.Name, options...)
	if err == nil && c.Capacity != nil {
		defer c.compareCapacity(ctx, s)
	}
	switch {
	case err != nil && ctx.Err() != nil:
		return ctx.Err()
	case errors.Is(err, client.ErrNoPermit) && s.json:
		if err := s.printJSON(object{{"semaphore", text(c.Name)}, {"granted", false}}); err != nil {
			return err
		}
		return exit(exitNotInTime)
	case err != nil:
		return notAcquired(c.Name, err, c.Capacity != nil)
	}
	return leave(p, func() error { return c.print(s, p) })
}

// compareCapacity notes that the semaphore existed with another capacity, so that --capacity counted for nothing.
func (c *acquireCommand) compareCapacity(ctx context.Context, s *session) {
	servers := remote.Open(s.servers)
	defer servers.Close()
	if other, ok := servers.OtherCapacity(ctx, c.Name, *c.Capacity); ok {
		_, _ = fmt.Fprintln(s.stderr, "semctl:", guard.OtherCapacity(c.Name, other, *c.Capacity))
	}
}

// options are the Acquire, checked.
func (c *acquireCommand) options() ([]client.Option, error) {
	options := []client.Option{client.Permits(c.Permits), client.Label(c.Label), client.Wait(c.Wait)}
	if err := errors.Join(checkCapacity(c.Capacity), wholeMilliseconds("--wait", c.Wait)); err != nil {
		return nil, err
	}
	if c.Lease != nil {
		options = append(options, client.Lease(*c.Lease))
		if err := wholeMilliseconds("--lease", *c.Lease); err != nil {
			return nil, err
		}
	}
	if c.Persist {
		options = append(options, client.Persist())
	}
	if c.Capacity != nil {
		options = append(options, client.Capacity(*c.Capacity))
	}
	holder, err := holderOptions(c.Holder, c.Fresh, c.Persist)
	return append(options, holder...), err
}

func (c *acquireCommand) print(s *session, p *client.Permit) error {
	lease := p.Lease()
	if lease == client.Forever {
		lease = remote.Forever
	}
	o := object{
		{"semaphore", text(c.Name)}, {"granted", true}, {"holder", text(p.Holder())}, {"token", p.Token()}, {"slot", p.Slot()},
		{"permits", c.Permits}, {"lease_ms", millis(lease)}, {"replayed", p.Replayed()},
	}
	var t table
	t.add("holder", visible(p.Holder()))
	t.add("token", number(p.Token()))
	t.add("slot", number(p.Slot()))
	t.add("permits", number(c.Permits))
	t.add("lease", span(lease))
	if p.Replayed() {
		t.add("replayed", "it was held already")
	}
	if c.Slots {
		ranges := [][2]int64{}
		for _, r := range p.Slots() {
			ranges = append(ranges, [2]int64{r.First, r.Last})
		}
		o = append(o, member{"slots", ranges})
		t.add("slots", fmt.Sprint(ranges))
	}
	if s.json {
		return s.printJSON(o)
	}
	return s.printTable(t)
}
