package main

import (
	"errors"
	"fmt"
	"os"
	"slices"
	"strings"
	"syscall"

	"github.com/spf13/cobra"

	"github.com/semserver/semserver/client"
	"github.com/semserver/semserver/cmd/semctl/internal/termtext"
	"github.com/semserver/semserver/internal/resp"
)

// Exit statuses. Most come from sysexits.h, so that they rarely collide with those of a job.
const (
	exitRejected    = 1  // the server rejected the request, or its answer is negative
	exitUsage       = 64 // invalid or unconfirmed command; nothing was changed
	exitUnavailable = 69 // no server is available, or the outcome is unknown
	exitFailure     = 70 // local failure, such as a write error
	exitNoPermit    = 75 // try again later
	exitInterrupted = 130
)

var (
	errInterrupted = errors.New("interrupted")
	// errSilent makes semctl exit without a message.
	errSilent = errors.New("already reported")
)

// exitError is an error with an exit status. Any other error that a command returns is a usage
// error, like those of cobra.
type exitError struct {
	status int
	error
}

func (e *exitError) Unwrap() error { return e.error }

func exitErrorf(status int, format string, args ...any) error {
	return &exitError{status, fmt.Errorf(format, args...)}
}

// nameError prefixes err, if any, with the name of a semaphore.
func nameError(name string, err error) error {
	if err == nil {
		return nil
	}
	if errors.Is(err, client.ErrNoSemaphore) {
		err = client.ErrNoSemaphore // the client adds the name and a fix for Go programs; hint has ours
	}
	return fmt.Errorf("%s: %w", termtext.Quote(name), err)
}

// withStatus gives err an exit status, unless it is nil or already has one.
func withStatus(err error) error {
	is := func(targets ...error) bool {
		return slices.ContainsFunc(targets, func(target error) bool { return errors.Is(err, target) })
	}
	status := exitFailure
	switch {
	case err == nil, errors.As(err, new(*exitError)):
		return err
	case is(errInterrupted):
		status = exitInterrupted
	case is(client.ErrUnavailable, client.ErrUncertain): // these may wrap a *client.Error
		status = exitUnavailable
	case is(client.ErrNoPermit, client.ErrHolderInUse), errors.As(err, new(*client.LostError)):
		status = exitNoPermit
	case is(client.ErrRejected), errors.As(err, new(*client.Error)):
		status = exitRejected
	case is(client.ErrInvalid):
		status = exitUsage
	}
	return &exitError{status, err}
}

// reportError prints err on stderr and returns the exit status.
func (a *app) reportError(cmd *cobra.Command, err error) int {
	status, advice := exitUsage, fmt.Sprintf(`see "%s --help"`, cmd.CommandPath())
	if exit, ok := errors.AsType[*exitError](err); ok {
		status, advice = exit.status, hint(cmd, err)
	} else if slices.Contains(os.Args, "--json") { // parsing may have stopped before this flag
		a.json = true
	}
	message := strings.ReplaceAll(strings.TrimSpace(err.Error()), "\n", "; ")
	if advice != "" {
		message += " (" + advice + ")"
	}
	if !errors.Is(err, errSilent) {
		a.log(object{{"event", "failed"}, {"status", status}, {"error", message}}, message)
	}
	return status
}

// hint suggests a fix for common mistakes, or returns "".
func hint(cmd *cobra.Command, err error) string {
	switch {
	case errors.Is(err, client.ErrNoSemaphore) && cmd.Flag("permits") != nil && !cmd.Flags().Changed("capacity"):
		return "add --capacity N to create it"
	case errors.Is(err, client.ErrHolderInUse):
		return "use another --holder, or take over with --fresh"
	case errors.Is(err, &client.Error{Code: "NOAUTH"}):
		return "set --password-file or SEMSERVER_PASSWORD"
	case errors.Is(err, client.ErrConflict) && cmd.Name() == "create":
		return "change it with semctl resize"
	case errors.Is(err, syscall.ECONNREFUSED) && !errors.As(err, new(*client.Error)): // no server has replied
		return "start semserver, or set --addr or SEMSERVER_ADDR"
	case errors.Is(err, resp.ErrProtocol), errors.Is(err, client.ErrRejected) && errors.Is(err, &client.Error{Code: "ERR"}):
		return "this may be an HTTP or Redis port; semserver's client port is 7360 by default"
	}
	return ""
}
