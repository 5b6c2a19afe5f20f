package main

import (
	"context"
	"os"
	"time"

	"github.com/semserver/semserver/internal/loglimit"
	"github.com/semserver/semserver/internal/wakeup"
)

// logWarnings reports settings that are valid but probably a mistake.
func (a *app) logWarnings() {
	c := a.cfg
	log := c.log

	if len(c.unknownEnv) > 0 {
		log.Warn("ignoring unknown environment variables", "names", c.unknownEnv)
	}
	if c.usesEnvPassword() {
		log.Info("clients must log in with the password in " + passwordVariable)
	}

	if n := c.cluster.BootstrapExpect; n > 0 && n%2 == 0 {
		log.Warn("an even number of nodes adds no fault tolerance; use 3 or 5", "bootstrap_expect", n)
	}
	if c.cluster.PeerSecurity.Plain && c.cluster.PeerListen != "" {
		log.Warn("--plain-peers gives full control to anyone who can reach the peer port", "peer_listen", c.cluster.PeerListen)
	}

	const readableByOthers = 0o044
	for _, path := range []string{c.secretFile, c.cluster.PeerSecurity.KeyFile, c.tls.Key} {
		info, err := os.Stat(path)
		if err == nil && info.Mode().Perm()&readableByOthers != 0 {
			log.Warn("other users can read a secret file; make this user ID its owner, and set its mode to 0600", "file", path, "uid", os.Getuid())
		}
	}
	if c.cert != nil {
		if err := c.cert.Current().CheckValidity(time.Now()); err != nil {
			log.Warn("clients will reject the TLS certificate", "error", err, "file", c.tls.Certificate)
		}
	}

	if c.cert != nil && c.http != "" && c.https == "" {
		log.Warn("--tls-cert turns off the web console and the JSON API on --http; to use them, set --https")
	}
	if a.tls.addr != "" && a.tcp.remote() && a.requiresAuth(a.tcp) {
		log.Warn("--listen accepts passwords without TLS; once all clients use --tls-listen, set --listen ''", "address", a.tcp.String())
	}

	const fix = "set --password-file, --acl-file or --tls-client-ca"
	for _, l := range []*listener{a.tcp, a.tls, a.apiListener()} {
		if !l.remote() || a.requiresAuth(l) {
			continue
		}
		if c.server.Protected {
			log.Warn("protected mode rejects remote clients; "+fix+", or --protected-mode no", "address", l.String())
		} else {
			log.Warn("remote clients have full access without authentication; "+fix, "address", l.String())
		}
	}
}

// apiListener returns the listener on which the JSON API accepts requests.
func (a *app) apiListener() *listener {
	if a.cfg.cert != nil {
		return a.https
	}
	return a.http
}

// requiresAuth reports whether clients of l need a password or a certificate.
func (a *app) requiresAuth(l *listener) bool {
	usesTLS := l == a.tlsListener() || l == a.https
	needsCertificate := usesTLS && a.cfg.tls.CA != ""

	return a.cfg.needsPassword() || needsCertificate
}

// needsPassword reports whether clients must log in.
func (c *config) needsPassword() bool {
	users := c.server.Users
	return users != nil && !users.AllowsAnonymous()
}

// How long the server may be not ready before that is an error.
const (
	// An election or a failover of Redis takes seconds.
	outagePatience = time.Minute
	// At the start, other nodes may still wait for a machine, a volume or an image.
	startPatience = 5 * time.Minute
)

const readinessInterval = time.Second

// watchReadiness logs an error if the server stays not ready. It returns when ctx ends.
//
// The backends log the causes, such as a missing quorum or an unreachable Redis, only as warnings, because most are brief.
func (c *config) watchReadiness(ctx context.Context, ready func() error) {
	message := "the server stays not ready; check that a majority of the nodes runs, can reach each other and can write to disk"
	if c.redisMode() {
		message = "the server stays not ready; check that Redis runs, can be reached and accepts writes"
	}

	var problem loglimit.Problem
	patience := startPatience
	for {
		if err := ready(); err != nil {
			problem.Persists(c.log, patience, message, "error", err)
		} else {
			problem.End(c.log)
			patience = outagePatience
		}

		if !wakeup.Sleep(ctx, readinessInterval, nil) {
			return
		}
	}
}
