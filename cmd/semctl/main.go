package main

import (
	"context"
	"errors"
	"os"
	"os/signal"
	"slices"
	"strings"
	"sync"
	"syscall"

	"github.com/spf13/cobra"

	"github.com/semserver/semserver/client"
	"github.com/semserver/semserver/cmd/internal/startup"
	"github.com/semserver/semserver/cmd/semctl/internal/run"
	"github.com/semserver/semserver/cmd/semctl/internal/settings"
	"github.com/semserver/semserver/internal/version"
)

// app is what all commands share. The global flags set its fields.
type app struct {
	connection connectionFlags
	out        printer
}

func newApp() *app { return &app{out: printer{stdout: os.Stdout, stderr: os.Stderr}} }

func main() {
	a := newApp()
	root := newRootCommand(a)
	root.PersistentPreRunE = func(*cobra.Command, []string) error { return rejectRepeatedFlags(root, os.Args[1:]) }

	cmd, err := root.ExecuteC()
	if err == nil {
		return
	}
	status := reportError(&a.out, cmd, err)
	if errors.Is(err, errCtrlC) {
		dieOfCtrlC()
	}
	os.Exit(status)
}

func newRootCommand(a *app) *cobra.Command {
	cobra.EnableCommandSorting = false
	root := &cobra.Command{
		Use:   "semctl",
		Short: "Run jobs under a distributed semaphore, and manage semserver",
		Long: `Run jobs under a distributed semaphore, and manage semserver.

Connection flags can also be set in the environment. Use SEMSERVER_ADDR,
SEMSERVER_USER and SEMSERVER_PASSWORD_FILE. The other variables start with
SEMCTL_, such as SEMCTL_TLS_CA for --tls-ca.

Durations need a unit: 300ms, 5s, 1h30m, 7d.`,
		Example: `  semctl run --sem backup --capacity 3 -- ./backup.sh
  semctl holders backup`,
		Version:       version.Describe(),
		SilenceErrors: true,
		SilenceUsage:  true,
	}
	root.SetFlagErrorFunc(func(cmd *cobra.Command, err error) error { return startup.ShortenUnknownFlag(cmd.Flags(), err) })
	root.SetVersionTemplate("semctl {{.Version}}\n")
	root.SetUsageTemplate(strings.ReplaceAll(root.UsageTemplate(), ".FlagUsages", ".FlagUsagesWrapped 80"))
	printUsage := root.UsageFunc()
	root.SetUsageFunc(func(cmd *cobra.Command) error {
		startup.HideSwitchValues(cmd.Flags())
		return printUsage(cmd)
	})
	root.PersistentFlags().AddFlagSet(a.connection.flags())
	root.PersistentFlags().BoolVar(&a.out.json, "json", false, "print JSON, one object per line")

	addGroup(root, "Permits",
		newRunCommand(a),
		newProxyCommand(a),
		newAcquireCommand(a),
		newReleaseCommand(a),
		newRenewCommand(a),
		newCheckCommand(a),
		newCancelCommand(a),
	)
	addGroup(root, "Inspect",
		newListCommand(a),
		newInfoCommand(a),
		newHoldersCommand(a),
		newWaitersCommand(a),
		newGroupsCommand(a),
	)
	addGroup(root, "Manage",
		newCreateCommand(a),
		newResizeCommand(a),
		newGroupCommand(a),
		newPauseCommand(a),
		newReconcileCommand(a),
		newDeleteCommand(a),
		newBackupCommand(a),
		newRestoreCommand(a),
		newExportCommand(a),
		newApplyCommand(a),
		newNodeCommand(a),
	)
	root.AddCommand(newWatchdogCommand())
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
		// Make the command runnable, because cobra checks the arguments only of runnable commands. Otherwise, a
		// mistyped subcommand would print the help and exit with status 0.
		cmd.Args = unknownCommand
		cmd.RunE = func(cmd *cobra.Command, _ []string) error { return cmd.Help() }
	} else if cmd.Args == nil {
		cmd.Args = argsFromUsage
	}
	for _, sub := range cmd.Commands() {
		applyConventions(sub)
	}
}

// runFunc is the body of a command that talks to a server. A signal cancels ctx.
type runFunc func(ctx context.Context, c *client.Client, out *printer, args []string) error

// runE is the type of [cobra.Command.RunE].
type runE = func(cmd *cobra.Command, args []string) error

// withClient returns a RunE that calls body with a new client, and gives its error an exit status.
func (a *app) withClient(body runFunc) runE {
	return func(cmd *cobra.Command, args []string) error {
		return a.connect(cmd, func(ctx context.Context, c *client.Client, _ client.Config) error {
			return body(ctx, c, &a.out, args)
		})
	}
}

// withSemaphore is like withClient, and prefixes errors with the first argument, the name of a semaphore.
func (a *app) withSemaphore(body runFunc) runE {
	return a.withClient(func(ctx context.Context, c *client.Client, out *printer, args []string) error {
		return nameError(args[0], body(ctx, c, out, args))
	})
}

// withSettings runs the body of a command that works with a settings file.
func (a *app) withSettings(cmd *cobra.Command, body func(context.Context, *settings.Server, *printer) error) error {
	return a.connect(cmd, func(ctx context.Context, c *client.Client, cfg client.Config) error {
		return body(ctx, settings.NewServer(c, cfg), &a.out)
	})
}

// connect implements withClient, and also passes the client's configuration to body.
func (a *app) connect(cmd *cobra.Command, body func(context.Context, *client.Client, client.Config) error) error {
	cfg, err := a.connection.config()
	if err != nil {
		return err
	}
	if isTerminal(os.Stderr) && !a.out.json {
		cfg.OnOutage = func(err error) { a.out.note("semctl: " + run.OutageWarning(err, cfg.RetryTimeout)) }
	}

	c, err := client.New(cfg)
	if err != nil {
		return err
	}
	defer func() { _ = c.Close() }()

	ctx, stop := signalContext(cmd.Context())
	defer stop()
	return withStatus(body(ctx, c, cfg))
}

// signalContext returns a context that the first termination signal cancels. A second signal kills
// the process. Signals that the parent ignores, as nohup does, stay ignored.
func signalContext(ctx context.Context) (context.Context, context.CancelFunc) {
	signals := slices.DeleteFunc([]os.Signal{os.Interrupt, syscall.SIGHUP}, signal.Ignored)
	received := make(chan os.Signal, 1)
	signal.Notify(received, append(signals, syscall.SIGTERM)...)

	ctx, cancel := context.WithCancelCause(ctx)
	var watcher sync.WaitGroup
	watcher.Go(func() {
		cause := errInterrupted
		select {
		case sig := <-received:
			if sig == os.Interrupt {
				cause = errCtrlC
			}
		case <-ctx.Done():
		}
		signal.Stop(received) // restores the default action for the second signal
		cancel(cause)
	})
	return ctx, func() {
		cancel(nil)
		watcher.Wait()
	}
}
