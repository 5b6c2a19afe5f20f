//go:build unix

package main

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"time"

	"github.com/charmbracelet/x/term"
	"golang.org/x/sys/unix"

	"github.com/semserver/semserver/client"
	"github.com/semserver/semserver/cmd/semctl/internal/guard"
	"github.com/semserver/semserver/cmd/semctl/internal/job"
	"github.com/semserver/semserver/cmd/semctl/internal/remote"
)

// Run does it. It takes no context: signals belong to the command that runs.
func (c *guardCommand) Run(s *session) error {
	g, err := c.guard(s)
	if err != nil {
		return err
	}
	defer func() { _ = g.Client.Close() }() // nothing is to be sent any more
	servers := remote.Open(s.servers)
	defer servers.Close()
	outlet := guard.NewOutlet(s.stderr)
	defer outlet.Close()
	g.Report = &guard.Report{Out: outlet, JSON: s.json, Quiet: c.Quiet, Width: widthOf(s.stderr), Outlook: s.outlook}
	if !c.Quiet {
		g.Look = guard.LookAt(servers)
		if c.Capacity != nil {
			g.Capacity = &guard.Capacity{Asked: *c.Capacity, Servers: servers}
		}
	}
	if c.Keep {
		return c.keep(s, g)
	}
	status, err := g.Run()
	if err != nil {
		return c.refused(err)
	}
	return exitStatus(status)
}

// keep takes a permit and prints it.
func (c *guardCommand) keep(s *session, g *guard.Guard) error {
	p, status, err := g.Keep()
	switch {
	case err != nil:
		return c.refused(err)
	case p == nil:
		return exitStatus(status)
	case !p.Held():
		return fail(exitUnavailable, "%s: %w", visible(c.Sem), p.Outage())
	}
	return leave(p, func() error { return c.tell(s, p) })
}

// tell prints a permit for whoever is to release it.
func (c *guardCommand) tell(s *session, p *client.Permit) error {
	if s.json {
		return s.printJSON(object{
			{"semaphore", text(c.Sem)}, {"holder", text(p.Holder())}, {"token", p.Token()}, {"slot", p.Slot()},
			{"slots", guard.SlotList(p.Slots())}, {"replayed", p.Replayed()},
		})
	}
	return s.print(fmt.Sprintf("SEM_NAME=%s\nSEM_HOLDER=%s\nSEM_TOKEN=%d\nSEM_SLOT=%d\nSEM_SLOTS=%s\n",
		shellWord(p.Name()), shellWord(p.Holder()), p.Token(), p.Slot(), guard.SlotList(p.Slots())))
}

// guard is what the flags say, checked.
func (c *guardCommand) guard(s *session) (*guard.Guard, error) {
	if err := c.check(); err != nil {
		return nil, err
	}
	g := &guard.Guard{Name: c.Sem, Wait: c.wait(), Grace: c.Grace, OnLost: c.onLost()}
	var err error
	if g.Signal, err = signalNamed(c.Signal); err != nil {
		return nil, err
	}
	if g.Command, err = c.command(s); err != nil {
		return nil, err
	}
	if g.Request, err = c.request(); err != nil {
		return nil, err
	}
	g.Client, err = s.client()
	return g, err
}

// command looks the command up before anybody waits in line for it.
func (c *guardCommand) command(s *session) (job.Command, error) {
	if c.Keep {
		return job.Command{}, nil
	}
	path, status, err := job.Find(c.Command[0])
	if err != nil && strings.ContainsAny(c.Command[0], " \t\n") {
		return job.Command{}, fail(status, "%w; for a line of the shell: sh -c %s", err, shellWord(c.Command[0]))
	}
	if err != nil {
		return job.Command{}, fail(status, "%w", err)
	}
	command := job.Command{Path: path, Args: c.Command, Env: s.env, Guardian: guardian()}
	for _, stream := range []struct {
		of any
		to *uintptr
	}{{s.stdin, &command.Stdin}, {s.stdout, &command.Stdout}, {s.stderr, &command.Stderr}} {
		file, ok := stream.of.(*os.File)
		if !ok {
			return job.Command{}, fail(exitFailure, "a command needs files for its streams")
		}
		*stream.to = file.Fd()
	}
	return command, nil
}

// guardian is how this program is called to be one; nothing where it does not know where it lies.
func guardian() []string {
	self, err := os.Executable()
	if err != nil {
		return nil
	}
	return []string{self, "__guardian"}
}

// request is the Acquire.
func (c *guardCommand) request() ([]client.Option, error) {
	options := []client.Option{client.Permits(c.Permits), client.Label(c.label())}
	if c.Persist {
		options = append(options, client.Persist())
	} else {
		options = append(options, client.Lease(c.Lease))
	}
	if !c.Try {
		options = append(options, client.Wait(c.wait()))
	}
	if c.Capacity != nil {
		options = append(options, client.Capacity(*c.Capacity))
	}
	if c.OnUnavailable == "run" {
		options = append(options, client.FailOpen())
	}
	holder, err := holderOptions(c.Holder, c.Fresh, c.Persist)
	return append(options, holder...), err
}

// wait is how long to stand in line.
func (c *guardCommand) wait() time.Duration {
	if c.Wait == nil {
		return 5 * time.Minute
	}
	return *c.Wait
}

// label is what listings show. Without one it is the command's name: its arguments may be secret.
func (c *guardCommand) label() string {
	if c.Label != "" || len(c.Command) == 0 {
		return c.Label
	}
	return filepath.Base(c.Command[0])
}

// refused says why there is no permit.
func (c *guardCommand) refused(err error) error {
	if errors.Is(err, client.ErrNoPermit) && c.Quiet {
		return exit(exitNotInTime)
	}
	return notAcquired(c.Sem, err, c.Capacity != nil)
}

func exitStatus(status int) error {
	if status == exitOK {
		return nil
	}
	return exit(status)
}

func (c *guardCommand) onLost() guard.OnLost {
	switch c.OnLost {
	case "keep":
		return guard.Ignore
	case "signal":
		return guard.Send
	}
	return guard.Kill
}

// signalNamed reads TERM, SIGTERM or a number.
func signalNamed(name string) (syscall.Signal, error) {
	upper := strings.ToUpper(name)
	if s := unix.SignalNum("SIG" + strings.TrimPrefix(upper, "SIG")); s != 0 {
		return s, nil
	}
	return 0, fail(exitUsage, "--signal: there is no signal %s", visible(name))
}

// widthOf returns how wide a terminal is at a moment, 0 while we are in its background; nil if the stream is none.
func widthOf(stream any) func() int {
	file, ok := stream.(*os.File)
	if !ok || !term.IsTerminal(file.Fd()) {
		return nil
	}
	return func() int {
		fd := int(file.Fd())
		if group, err := unix.IoctlGetInt(fd, unix.TIOCGPGRP); err == nil && group != unix.Getpgrp() {
			return 0
		}
		width, _, err := term.GetSize(file.Fd())
		if err != nil {
			return 0
		}
		return max(1, width)
	}
}

// shellWord quotes a text for a shell.
func shellWord(text string) string {
	return "'" + strings.ReplaceAll(text, "'", `'\''`) + "'"
}

// check refuses what contradicts itself.
func (c *guardCommand) check() error {
	if len(c.Command) > 0 && c.Command[0] == "--" {
		c.Command = c.Command[1:]
	}
	switch {
	case c.Keep && len(c.Command) > 0:
		return fail(exitUsage, "--keep runs no command: the permit is for another process")
	case !c.Keep && len(c.Command) == 0:
		return fail(exitUsage, "there is no command to run: semctl run --sem NAME -- COMMAND")
	case c.Sem == "":
		return fail(exitUsage, "--sem is empty")
	case c.Persist && !c.Keep:
		return fail(exitUsage, "--persist needs --keep: a command that is killed would hold its permit for ever")
	case c.Lease < client.MinLease:
		return fail(exitUsage, "--lease: %v is shorter than %v", c.Lease, client.MinLease)
	case c.Lease%time.Millisecond != 0 || c.wait()%time.Millisecond != 0:
		return fail(exitUsage, "--lease and --wait are whole milliseconds")
	case c.wait() < 0:
		return fail(exitUsage, "--wait: %v is negative", c.wait())
	case c.Grace < 0 || c.Grace > guard.LongestGrace(c.Lease):
		return fail(exitUsage, "--grace: %v is not within 0s … %v, which leaves time to renew a lease of %v",
			c.Grace, guard.LongestGrace(c.Lease), c.Lease)
	case strings.ContainsRune(c.Sem+c.Holder, 0):
		return fail(exitUsage, "a name with a zero byte cannot be told to a command")
	}
	return checkCapacity(c.Capacity)
}
