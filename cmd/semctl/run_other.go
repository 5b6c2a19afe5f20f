//go:build !unix

package main

import (
	"github.com/spf13/cobra"
)

func newRunCommand(*app) *cobra.Command {
	return &cobra.Command{
		Use:                "run",
		Short:              "Run a command while holding a permit (Unix only)",
		Args:               cobra.ArbitraryArgs,
		DisableFlagParsing: true,
		RunE: func(*cobra.Command, []string) error {
			return exitErrorf(exitFailure, "run requires Unix process groups and signals")
		},
	}
}

func dieOfCtrlC() {}

func newWatchdogCommand() *cobra.Command { return &cobra.Command{Use: "__watchdog", Hidden: true} }
