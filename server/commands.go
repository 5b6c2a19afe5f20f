package server

import (
	"slices"

	"github.com/semserver/semserver/internal/command"
	"github.com/semserver/semserver/semaphore"
	"github.com/semserver/semserver/server/internal/stream"
)

// A handler executes a command that does not use the backend. It is the Handler of a [command.Spec]. It receives the
// arguments after the command's name, and returns a reply for [stream.Writer.Value].
type handler = func(c *conn, args []string) (any, error)

// noReply is the reply of a handler that has already written one.
type noReply struct{}

// newCommandTable returns all commands: those of the backend, and those with a handler in a cmd_*.go file.
func newCommandTable() *command.Table {
	groups := []command.Group{
		{Name: "semaphore", Specs: semaphoreCommands()},
		{Name: "transactions", Specs: transactionCommands()},
		{Name: "connection", Specs: connectionCommands()},
		{Name: "server", Specs: serverCommands()},
		{Name: "pubsub", Specs: pubsubCommands()},
	}

	for _, group := range groups {
		for _, spec := range group.Specs {
			if spec.Subcommands != nil {
				spec.Subcommands = append(spec.Subcommands, helpSubcommand(spec))
			}
		}
	}
	return command.NewTable(groups...)
}

func semaphoreCommands() []*command.Spec {
	return slices.Concat(command.BackendSpecs(), backupCommands(), []*command.Spec{
		nodeCommand(),
		{Name: "sem.ping", Flags: command.Fast | command.NoACL, Handler: handleSemPing,
			Summary: "Checks whether this server can serve requests. It never waits for the leader or Redis, but answers from what it last knew of them.",
			Reply:   "`PONG`, or `CLUSTERDOWN` with the reason."},
		{Name: "sem.help", Flags: command.Fast | command.NoACL, Handler: handleSemHelp,
			Summary: "Lists the semaphore commands.", Reply: "One line per command."},
	})
}

func handleSemPing(c *conn, _ []string) (any, error) {
	if err := c.server.ready(); err != nil {
		return nil, semaphore.Errorf(semaphore.CodeDown, "%v", err)
	}
	return stream.Status("PONG"), nil
}

func handleSemHelp(c *conn, _ []string) (any, error) {
	return helpLines(c.server.commands.InGroup("semaphore")), nil
}

func helpSubcommand(parent *command.Spec) *command.Spec {
	return &command.Spec{
		Name:    "help",
		Summary: "Lists the subcommands.",
		Flags:   command.NoACL,
		Handler: func(*conn, []string) (any, error) { return helpLines(parent.Subcommands), nil },
	}
}

func helpLines(commands []*command.Spec) (lines stream.Array) {
	for _, c := range command.Runnable(commands) {
		lines = append(lines, stream.Status(c.Syntax()+" - "+c.Summary))
	}
	return lines
}

// always returns a handler with a fixed reply.
func always(reply any) handler {
	return func(*conn, []string) (any, error) { return reply, nil }
}
