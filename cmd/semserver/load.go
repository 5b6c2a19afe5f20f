package main

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"maps"
	"os"
	"regexp"
	"slices"
	"strings"

	"github.com/spf13/pflag"
	"go.yaml.in/yaml/v3"
)

const envPrefix = "SEMSERVER_"

// kubernetesVariable matches the variables that Kubernetes sets for a Service named semserver or semserver-*.
var kubernetesVariable = regexp.MustCompile(`_(SERVICE_HOST|SERVICE_PORT(_.+)?|PORT(_\d+_(TCP|UDP|SCTP)(_(PROTO|PORT|ADDR))?)?)$`)

// loadConfig reads the command line, the environment (as from os.Environ) and the configuration file, and
// validates the result. The first source that has a setting wins. It returns early for --help and --version.
func loadConfig(args, env []string, logOutput io.Writer) (*config, error) {
	c := defaultConfig()
	sections, flags := c.flags(), pflag.NewFlagSet("semserver", pflag.ContinueOnError)
	for _, section := range sections {
		flags.AddFlagSet(section)
	}
	if err := parseArgs(flags, args); err != nil || c.help || c.version {
		return c, err
	}
	dataDir := flags.Lookup("data-dir")
	dataDirInArgs := dataDir.Changed
	passwordFile := flags.Lookup("password-file")
	passwordFileInArgs := passwordFile.Changed
	if err := c.loadEnv(flags, env); err != nil {
		return nil, err
	}
	dataDirInEnv := dataDir.Changed && !dataDirInArgs
	passwordFileInEnv := passwordFile.Changed && !passwordFileInArgs
	if c.file != "" {
		if err := loadFile(flags, c.file); err != nil {
			return nil, fmt.Errorf("--config %s: %w", c.file, err)
		}
	}
	if dataDirInEnv { // the container image sets it, even for Redis mode
		dataDir.Changed = false
	}
	if passwordFileInEnv && c.aclFile != "" { // clients read that variable too, so it is meant for them
		c.passwordFile = ""
	}
	if err := c.checkMode(sections); err != nil {
		return nil, err
	}
	return c, c.complete(logOutput)
}

func parseArgs(flags *pflag.FlagSet, args []string) error {
	err := flags.Parse(args)
	if unknown, ok := errors.AsType[*pflag.NotExistError](err); ok {
		if name, _, _ := strings.Cut(unknown.GetSpecifiedShortnames(), "="); name != "" { // the value may be a password
			return fmt.Errorf("unknown flag -%s; flags start with two dashes, see semserver --help", name)
		}
		if name := unknown.GetSpecifiedName(); name == "port" || name == "bind" { // as in redis-server
			return fmt.Errorf("%w; use --listen HOST:PORT", err)
		}
		return fmt.Errorf("%w; see semserver --help", err)
	}
	if err == nil && flags.NArg() > 0 {
		return fmt.Errorf("unexpected argument %q; see semserver --help", flags.Arg(0))
	}
	return err
}

// lookupSetting returns the flag with this name, or nil if there is none or it is not a setting.
func lookupSetting(flags *pflag.FlagSet, name string) *pflag.Flag {
	if name == "help" || name == "version" {
		return nil
	}
	return flags.Lookup(name)
}

// setIfUnset sets a flag unless an earlier source has set it.
func setIfUnset(f *pflag.Flag, values []string) error {
	if f.Changed {
		return nil
	}
	f.Changed = true
	for _, v := range values {
		if err := f.Value.Set(v); err != nil {
			return fmt.Errorf("invalid value %q: %w", v, err)
		}
	}
	return nil
}

// loadEnv applies the SEMSERVER_ variables. An unknown one is not an error, because other tools set them too.
func (c *config) loadEnv(flags *pflag.FlagSet, env []string) error {
	for _, variable := range env {
		name, value, _ := strings.Cut(variable, "=")
		suffix, ours := strings.CutPrefix(name, envPrefix)
		if !ours || kubernetesVariable.MatchString(name) {
			continue
		}
		if suffix == "ADDR" || suffix == "USER" || suffix == "PASSWORD" { // these configure clients
			c.passwordInEnv = c.passwordInEnv || suffix == "PASSWORD" && value != ""
			continue
		}
		f := lookupSetting(flags, strings.ToLower(strings.ReplaceAll(suffix, "_", "-")))
		if f == nil {
			c.unknownEnv = append(c.unknownEnv, name)
			continue
		}
		values := []string{value}
		if isRepeatable(f) {
			values = strings.Fields(value)
		}
		if err := setIfUnset(f, values); err != nil {
			return fmt.Errorf("%s: %w", name, err)
		}
	}
	return nil
}

// loadFile applies a YAML or JSON file whose keys are flag names.
func loadFile(flags *pflag.FlagSet, path string) error {
	file, err := os.Open(path)
	if err != nil {
		return err
	}
	defer func() { _ = file.Close() }()
	var settings map[string]yaml.Node
	decoder := yaml.NewDecoder(file)
	if err := decoder.Decode(&settings); err != nil && !errors.Is(err, io.EOF) {
		return err
	}
	if err := decoder.Decode(new(yaml.Node)); !errors.Is(err, io.EOF) {
		return errors.New("expected a single YAML document")
	}
	for _, name := range slices.Sorted(maps.Keys(settings)) {
		node, f := settings[name], lookupSetting(flags, name)
		if f == nil || name == "config" {
			return fmt.Errorf("line %d: unknown setting %q", node.Line, name)
		}
		if err := setFromYAML(f, &node); err != nil {
			return fmt.Errorf("line %d: %s: %w", node.Line, name, err)
		}
	}
	return nil
}

// setFromYAML passes scalars to the flag as written, so that "no" and "5s" need no quotes.
func setFromYAML(f *pflag.Flag, node *yaml.Node) error {
	items := []*yaml.Node{node}
	if node.Kind == yaml.SequenceNode && isRepeatable(f) {
		items = node.Content
	}
	var values []string
	for _, item := range items {
		if item.Kind != yaml.ScalarNode || item.Tag == "!!null" {
			return errors.New("expected a single value")
		}
		values = append(values, item.Value)
	}
	return setIfUnset(f, values)
}

// checkMode rejects settings that would have no effect in the selected mode.
func (c *config) checkMode(sections []*pflag.FlagSet) (err error) {
	for _, section := range sections {
		section.VisitAll(func(f *pflag.Flag) {
			switch {
			case !f.Changed:
			case f.Name == "redis" && !c.redisMode():
				err = errors.New("--redis must not be empty")
			case section.Name() == redisSection && !c.redisMode():
				err = cmp.Or(err, fmt.Errorf("--%s requires --redis", f.Name))
			case section.Name() == clusterSection && c.redisMode():
				err = cmp.Or(err, fmt.Errorf("--%s applies to cluster mode and cannot be combined with --redis", f.Name))
			}
		})
	}
	return err
}
