package main

import (
	"bytes"
	"fmt"
	"maps"
	"os"
	"slices"

	"github.com/semserver/semserver/cluster"
	"github.com/semserver/semserver/cmd/internal/semfile"
)

// reload handles SIGHUP. The parts are independent. Each logs its result, and keeps its old values if a file is invalid.
func (a *app) reload() {
	a.cfg.log.Info("reloading")

	a.server.ReloadUsers()
	if a.cfg.cert != nil {
		a.cfg.cert.Reload()
	}
	if node, ok := a.backend.(*cluster.Node); ok {
		node.ReloadCertificate()
	}
	a.reloadConfig()
}

// reloadConfig applies the settings that take effect without a restart, and names the other ones that have changed. It logs
// no values, because --redis may contain a password.
func (a *app) reloadConfig() {
	log := a.cfg.log
	fresh, err := a.reread()
	if err != nil {
		log.Error("configuration not reloaded; keeping the previous one", "error", oneLine(err))
		return
	}

	var applied, needRestart []string
	for _, key := range changedKeys(a.inEffect, fresh.fromFile) {
		switch key {
		case "log-level":
			a.cfg.level.Set(parseLevel(fresh.logLevel))
		case semfile.Section:
			a.server.Sessions().SetTemplates(fresh.server.Templates)
		default:
			needRestart = append(needRestart, key)
			continue
		}
		a.inEffect[key] = fresh.fromFile[key]
		applied = append(applied, key)
	}

	secretChanged := !bytes.Equal(fresh.cluster.PeerSecurity.Secret, a.cfg.cluster.PeerSecurity.Secret)
	if secretChanged && !slices.Contains(needRestart, "cluster-secret-file") {
		needRestart = append(needRestart, "cluster-secret-file")
	}

	if fresh.file != "" {
		log.Info("configuration reloaded", "file", fresh.file, "changed", applied)
	}
	if len(needRestart) > 0 {
		log.Warn("changed settings take effect only after a restart", "settings", needRestart)
	}
}

// reread returns the settings that a restart would have, without the users and the certificate for clients.
func (a *app) reread() (*config, error) {
	c := a.cfg
	if isPipe(c.file) {
		return nil, fmt.Errorf("--config %s is not a regular file, so it can be read only once", c.file)
	}
	fresh, err := readSettings(c.args, c.env)
	if err != nil {
		return nil, err
	}

	// A generator that fails after its header leaves only comments. That must not lift the limits of the templates.
	if fresh.onlyComments && a.inEffect[semfile.Section] != "" {
		return nil, fmt.Errorf("--config %s: %w", c.file, errEmptyFile)
	}

	fresh.log = c.log
	if err := fresh.validate(); err != nil {
		return nil, err
	}

	// The templates take effect now, but a new --max-lease or --redis only after a restart.
	return fresh, fresh.checkServer(c.server, c.redisMode())
}

// isPipe reports whether path is a file such as /dev/stdin. Reading it again would block, or return nothing.
func isPipe(path string) bool {
	info, err := os.Stat(path)
	return err == nil && !info.Mode().IsRegular() && !info.IsDir()
}

// changedKeys returns the sorted keys that were added, removed or changed.
func changedKeys(before, after map[string]string) []string {
	all := maps.Clone(before)
	maps.Copy(all, after)
	return slices.DeleteFunc(slices.Sorted(maps.Keys(all)), func(key string) bool { return before[key] == after[key] })
}
