package main

import (
	"context"
	"fmt"
	"os"
	"os/signal"
	"slices"
	"strings"
	"syscall"

	"github.com/spf13/cobra"

	"github.com/semserver/semserver/client"
	"github.com/semserver/semserver/cmd/semctl/internal/run"
	"github.com/semserver/semserver/internal/version"
)

// app holds the global flags.
type app struct {
	connection connectionFlags
	json       bool
}

func main() {
	a := new(app)
	if cmd, err := a.rootCommand().ExecuteC(); err != nil {
		os.Exit(a.reportError(cmd, err))
	}
}

func (a *app) rootCommand() *cobra.Command {
	cobra.EnableCommandSorting = false
	root := &cobra.Command{
		Use:   "semctl",
		Short: "Run jobs under a distributed semaphore, and manage semserver",
		Long: `Run jobs under a distributed semaphore, and manage semserver.

Connection flags can also be set in the environment: SEMSERVER_ADDR,
SEMSERVER_USER and SEMSERVER_PASSWORD_FILE as for the libraries, and the others
like SEMCTL_TLS_CA for --tls-ca. Durations need a unit: 300ms, 5s, 1h30m.`,
		Example: `  semctl run --sem backup --capacity 3 -- ./backup.sh
  semctl holders backup`,
		Version:       version.Name(),
		SilenceErrors: true,
		SilenceUsage:  true,
	}
	root.SetVersionTemplate("semctl {{.Version}}\n")
	root.SetUsageTemplate(strings.ReplaceAll(root.UsageTemplate(), ".FlagUsages", ".FlagUsagesWrapped 80"))
	root.PersistentFlags().AddFlagSet(a.connection.flags())
	root.PersistentFlags().BoolVar(&a.json, "json", false, "print JSON, one object per line")

	addGroup(root, "Permits", a.runCommand(), a.acquireCommand(), a.releaseCommand(), a.renewCommand(), a.checkCommand(), a.cancelCommand())
	addGroup(root, "Inspect", a.listCommand(), a.infoCommand(), a.holdersCommand(), a.waitersCommand(), a.groupsCommand(), a.topCommand())
	addGroup(root, "Manage", a.createCommand(), a.resizeCommand(), a.groupCommand(), a.pauseCommand(),
		a.reconcileCommand(), a.deleteCommand(), a.nodeCommand())
	root.AddCommand(a.benchCommand(), watchdogCommand())
	root.InitDefaultCompletionCmd()
	applyConventions(root)
	return root
}

func addGroup(root *cobra.Command, title string, commands ...*cobra.Command) {
	root.AddGroup(&cobra.Group{ID: title, Title: title + ":"})
	for _, cmd := range commands {
		cmd.GroupID = title
		root.AddCommand(cmd)
	}
}

// applyConventions makes all commands check their arguments and list their flags in the same way.
func applyConventions(cmd *cobra.Command) {
	cmd.Flags().SortFlags = false
	if cmd.HasSubCommands() {
		// Cobra checks arguments only for runnable commands. Otherwise a typo would exit with status 0.
		cmd.Args, cmd.RunE = unknownCommand, func(cmd *cobra.Command, _ []string) error { return cmd.Help() }
	} else if cmd.Args == nil {
		cmd.Args = argsFromUsage
	}
	for _, sub := range cmd.Commands() {
		applyConventions(sub)
	}
}

// action is the body of a command that talks to a server. A signal cancels ctx.
type action func(ctx context.Context, c *client.Client, args []string) error

// withClient turns an action into cobra's RunE.
func (a *app) withClient(do action) func(*cobra.Command, []string) error {
	return func(cmd *cobra.Command, args []string) error {
		cfg, err := a.connection.config()
		if err != nil {
			return err
		}
		if isTerminal(os.Stderr) && !a.json {
			cfg.OnOutage = func(err error) { fmt.Fprintln(os.Stderr, "semctl:", run.OutageWarning(err, cfg.RetryTimeout)) }
		}
		c, err := client.New(cfg)
		if err != nil {
			return err
		}
		defer func() { _ = c.Close() }()
		ctx, stop := signalContext(cmd.Context())
		defer stop()
		return withStatus(do(ctx, c, args))
	}
}

// withSemaphore is like withClient, and prefixes errors with the semaphore named by the first argument.
func (a *app) withSemaphore(do action) func(*cobra.Command, []string) error {
	return a.withClient(func(ctx context.Context, c *client.Client, args []string) error {
		return nameError(args[0], do(ctx, c, args))
	})
}

// signalContext returns a context that the first termination signal cancels. A second signal kills
// the process. Signals that the parent ignores, as nohup does, stay ignored.
func signalContext(ctx context.Context) (context.Context, context.CancelFunc) {
	signals := slices.DeleteFunc([]os.Signal{os.Interrupt, syscall.SIGHUP}, signal.Ignored)
	signaled, stop := signal.NotifyContext(ctx, append(signals, syscall.SIGTERM)...)
	ctx, cancel := context.WithCancelCause(ctx)
	context.AfterFunc(signaled, func() {
		stop()
		cancel(errInterrupted)
	})
	return ctx, stop
}
