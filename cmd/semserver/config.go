package main

import (
	"bufio"
	"cmp"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"os"
	"strings"
	"time"

	"github.com/semserver/semserver/cluster"
	"github.com/semserver/semserver/internal/certreload"
	"github.com/semserver/semserver/internal/monitor"
	"github.com/semserver/semserver/internal/version"
	"github.com/semserver/semserver/redisbackend"
	"github.com/semserver/semserver/server"
)

const (
	defaultPeerListen = "127.0.0.1:7361"
	maxSecretBytes    = 4096 // of a password or a cluster secret
)

// config holds all settings. flags.go describes them.
type config struct {
	server  server.Config
	cluster cluster.Config
	redis   redisbackend.Config
	monitor monitor.Config

	help, version                     bool
	file                              string
	logFormat, logLevel               string
	listen, tlsListen, unix           string
	http, https                       string
	maxHTTPConns                      int // set by capClients
	passwordFile, aclFile, secretFile string
	tls                               certreload.Files
	redisURL                          string
	shutdownTimeout                   time.Duration

	// Derived by loadConfig.
	log           *slog.Logger
	cert          *certreload.Watcher // nil without TLS
	unknownEnv    []string
	passwordInEnv bool // SEMSERVER_PASSWORD is set, which only clients read
}

func defaultConfig() *config {
	c := &config{
		server: server.DefaultConfig(), cluster: cluster.DefaultConfig(), redis: redisbackend.DefaultConfig(redisbackend.Target{}),
		monitor:   monitor.DefaultConfig(),
		logFormat: "text", logLevel: "info", listen: "127.0.0.1:7360", http: "127.0.0.1:7362", shutdownTimeout: 10 * time.Second,
	}
	c.cluster.DataDir, c.cluster.Label = "semserver-data", ""
	return c
}

func (c *config) redisMode() bool { return c.redisURL != "" }

// complete derives the remaining fields, reads the credential files, and returns the first validation error.
func (c *config) complete(logOutput io.Writer) error {
	c.log = c.newLogger(logOutput)
	c.server.Logger, c.server.Version = c.log, version.Name()
	completeBackend := c.completeCluster
	if c.redisMode() {
		completeBackend = c.completeRedis
	}
	return cmp.Or(completeBackend(), c.server.Validate(), c.monitor.Validate(), c.checkAddresses(), c.loadUsers(), c.loadCertificate())
}

func (c *config) newLogger(w io.Writer) *slog.Logger {
	options := &slog.HandlerOptions{Level: map[string]slog.Level{
		"debug": slog.LevelDebug, "grant": monitor.LevelGrant, "info": slog.LevelInfo, "warn": slog.LevelWarn, "error": slog.LevelError,
	}[c.logLevel]}
	options.ReplaceAttr = func(_ []string, a slog.Attr) slog.Attr {
		if a.Key == slog.LevelKey && a.Value.Any() == monitor.LevelGrant {
			return slog.String(a.Key, "GRANT")
		}
		return a
	}
	if c.logFormat == "json" {
		return slog.New(slog.NewJSONHandler(w, options))
	}
	return slog.New(slog.NewTextHandler(w, options))
}

func (c *config) completeCluster() (err error) {
	n := &c.cluster
	n.Limits, n.Logger, n.UniqueLabel = c.server.Limits, c.log, n.Label != ""
	if n.Label == "" {
		if n.Label, err = os.Hostname(); err != nil {
			return fmt.Errorf("cannot read the host name; set --node-id: %w", err)
		}
	}
	if len(n.Join) > 0 || n.BootstrapExpect > 0 {
		n.PeerListen = cmp.Or(n.PeerListen, defaultPeerListen)
	}
	if c.secretFile != "" {
		secret, err := readSecret(c.secretFile)
		if err != nil {
			return fmt.Errorf("--cluster-secret-file: %w", err)
		}
		n.PeerSecurity.Secret = []byte(secret)
	}
	if n.ClientAdvertise != "" { // only a derived address may have a wildcard host
		err = cluster.CheckAddress("--client-advertise", n.ClientAdvertise)
	}
	return cmp.Or(err, n.Validate())
}

func (c *config) completeRedis() error {
	r := &c.redis
	target, err := redisbackend.ParseURL(c.redisURL)
	if err != nil {
		return fmt.Errorf("--redis: %w", err)
	}
	if target.Username != "" && r.Redis.Target.Username != "" {
		return errors.New("--redis-username cannot be combined with a user in the --redis URL")
	}
	target.Username = cmp.Or(target.Username, r.Redis.Target.Username)
	r.Redis.Target, r.Limits, r.Hold, r.Logger = target, c.server.Limits, c.cluster.Hold, c.log
	return r.Validate()
}

func (c *config) checkAddresses() error {
	if cmp.Or(c.listen, c.tlsListen, c.unix) == "" {
		return errors.New("no address for clients; set --listen, --tls-listen or --unix")
	}
	usedBy := map[string]string{}
	for _, a := range []struct{ flag, addr string }{
		{"--listen", c.listen}, {"--tls-listen", c.tlsListen}, {"--http", c.http}, {"--https", c.https},
		{"--peer-listen", c.cluster.PeerListen},
	} {
		if other := usedBy[a.addr]; other != "" && a.addr != "" && !strings.HasSuffix(a.addr, ":0") {
			return fmt.Errorf("%s and %s are both %s", other, a.flag, a.addr)
		}
		usedBy[a.addr] = a.flag
	}
	return nil
}

func (c *config) loadUsers() (err error) {
	switch {
	case c.passwordFile != "" && c.aclFile != "":
		return errors.New(`--password-file and --acl-file cannot be combined; set the password of user "default" in the ACL file`)
	case c.passwordFile != "":
		c.server.Users, err = server.OpenPassword(c.passwordFile, readSecret)
		return wrap("--password-file", err)
	case c.aclFile != "":
		c.server.Users, err = server.OpenUsers(c.aclFile)
		return wrap("--acl-file", err)
	}
	return nil
}

// readSecret returns the first line of a file, which may be a pipe.
func readSecret(path string) (string, error) {
	f, err := os.Open(path)
	if err != nil {
		return "", err
	}
	defer func() { _ = f.Close() }()
	lines := bufio.NewScanner(io.LimitReader(f, maxSecretBytes+2))
	lines.Scan()
	if n := len(lines.Text()); lines.Err() == nil && (n == 0 || n > maxSecretBytes) {
		return "", fmt.Errorf("the first line of %s must have 1 to %d bytes", path, maxSecretBytes)
	}
	return lines.Text(), lines.Err()
}

// wrap adds a prefix to err. It returns nil if err is nil.
func wrap(prefix string, err error) error {
	if err == nil {
		return nil
	}
	return fmt.Errorf("%s: %w", prefix, err)
}
