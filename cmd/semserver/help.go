package main

import (
	"slices"
	"strings"

	"github.com/spf13/pflag"

	"github.com/semserver/semserver/cmd/internal/startup"
)

const helpHeader = `semserver is a distributed semaphore server that speaks the Redis protocol.

Run one node on 127.0.0.1:7360, with its data in ./semserver-data:

  semserver

Run three nodes. Give each machine the same two files, and its own address instead of 10.0.0.1
in --listen and --peer-listen:

  semserver --data-dir /var/lib/semserver --listen 10.0.0.1:7360 --password-file password \
            --peer-listen 10.0.0.1:7361 --cluster-secret-file secret \
            --bootstrap-expect 3 --join 10.0.0.1:7361,10.0.0.2:7361,10.0.0.3:7361

Usage: semserver [flags]
`

const shortHelpFooter = `
Run "semserver --help-all" for all flags, and "semctl --help" to use the server.
`

const fullHelpFooter = `
Each setting also has an environment variable (SEMSERVER_MAX_CLIENTS for --max-clients) and a key in
the --config file. Flags override the environment, which overrides the file.
Write a TIME as 300ms, 5s, 1h30m or 7d, and a SIZE as 512MiB or 2GB.
`

// helpWidth is the column at which the descriptions of flags wrap.
const helpWidth = 100

// commonFlags returns the flags that most people need. They are the only ones that --help shows.
func commonFlags() []string {
	return []string{
		"config",
		"listen", "http",
		"password-file", "tls-cert", "tls-key",
		"data-dir", "join", "bootstrap-expect", "peer-listen", "cluster-secret-file",
		"redis",
	}
}

// shortHelp returns the output of --help.
func shortHelp() string {
	common := newSection("Common flags")
	for _, section := range defaultConfig().flags() {
		section.VisitAll(func(f *pflag.Flag) {
			if slices.Contains(commonFlags(), f.Name) {
				common.AddFlag(f)
			}
		})
	}
	return helpHeader + describeSections(common) + shortHelpFooter
}

// fullHelp returns the output of --help-all.
func fullHelp() string {
	return helpHeader + describeSections(defaultConfig().flags()...) + fullHelpFooter
}

func describeSections(sections ...*pflag.FlagSet) string {
	var b strings.Builder
	for _, section := range sections {
		startup.HideSwitchValues(section)
		b.WriteString("\n" + section.Name() + ":\n" + section.FlagUsagesWrapped(helpWidth))
	}
	return b.String()
}
