package main

import "github.com/spf13/pflag"

// The flags of these sections are rejected in the other mode.
const (
	clusterSection = "Cluster mode"
	redisSection   = "Redis mode"
)

// flags returns all flags by section. They write to c, and their defaults are the current values of c.
func (c *config) flags() []*pflag.FlagSet {
	return []*pflag.FlagSet{
		c.generalFlags(),
		c.connectionFlags(),
		c.securityFlags(),
		c.semaphoreFlags(),
		c.clusterFlags(),
		c.redisFlags(),
	}
}

func newSection(title string) *pflag.FlagSet {
	f := pflag.NewFlagSet(title, pflag.ContinueOnError)
	f.SortFlags = false
	return f
}

// testFlag adds a flag with which tests make something happen sooner or later than it would. No user has to change it,
// so the help, the reference and the chart leave it out.
func testFlag(f *pflag.FlagSet, value pflag.Value, name, usage string) {
	f.VarPF(value, name, "", usage).Hidden = true
}

func (c *config) generalFlags() *pflag.FlagSet {
	f := newSection("General")
	f.BoolVarP(&c.help, "help", "h", false, "Print examples and the common flags, and exit")
	f.BoolVar(&c.helpAll, "help-all", false, "Print all flags and exit")
	f.BoolVar(&c.version, "version", false, "Print the version and exit")
	f.Var(file(&c.file), "config", "YAML or JSON file with settings, read again on SIGHUP")
	f.Var(choice(&c.logFormat, "text", "json"), "log-format", "Format of the log on stderr")
	f.Var(choice(&c.logLevel, "debug", "grant", "info", "warn", "error"), "log-level", "Lowest level to log; grant adds every grant and release")
	f.Var(list(&c.metrics.Patterns, "PATTERN", oneItem), "metrics-match", "Glob that selects the semaphores with their own metrics; repeatable (default: all)")
	f.Var(integer(&c.metrics.Limit), "metrics-limit", "Maximum number of semaphores with their own metrics, and of groups; 0 for none")
	f.Var(optionalDuration(&c.historyInterval), "history-interval", "Time between the 360 samples that the web console shows; 0 for no history (default: 10s, or 30s with --redis)")
	f.Var(text(&c.grafanaURL, "URL"), "grafana-url", "Address of the Grafana dashboard to which the web console links")
	f.Var(duration(&c.cluster.Hold), "hold", "How long a request waits for a leader or for Redis before it fails")
	return f
}

func (c *config) connectionFlags() *pflag.FlagSet {
	f := newSection("Connections")
	s := &c.server
	f.Var(address(&c.listen), "listen", "Address for clients; empty to disable")
	f.Var(address(&c.tlsListen), "tls-listen", "Separate address for TLS clients; --listen then stays unencrypted")
	f.Var(text(&c.unix, "PATH"), "unix", "Unix socket for clients, created with mode 0660")
	f.Var(address(&c.http), "http", "Address for the web console, the JSON API, metrics and probes; empty to disable")
	f.Var(address(&c.https), "https", "Like --http, with TLS; with --tls-cert, the console and the API work only here")
	f.Var(integer(&s.MaxClients), "max-clients", "Maximum number of client connections")
	f.Var(size(&c.maxBufferBytes), "max-buffer-bytes", "Memory for the unread replies and unfinished requests of all clients; near it, pipelines slow down, and above it, stalled clients are disconnected (default: 64MiB)")
	return f
}

func (c *config) securityFlags() *pflag.FlagSet {
	f := newSection("Security")
	f.Var(file(&c.passwordFiles.Default), "password-file", "File with the client password on its first line, reloaded on change")
	f.Var(file(&c.passwordFiles.Old), "old-password-file", "File with a second client password, accepted while the clients move to a new one")
	f.Var(file(&c.passwordFiles.Metrics), "metrics-password-file", `File with the password of the user "metrics", who can only read metrics, and run SEM.INFO and SEM.GROUPS`)
	f.Var(file(&c.aclFile), "acl-file", "File with users and permissions in Redis ACL syntax, reloaded on change")
	f.Var(yesNo(&c.server.Protected), "protected-mode", "Reject remote clients unless authentication is configured")
	f.Var(list(&c.allowedHosts, "NAME,...", parseHostNames), "allow-host", "Host names that HTTP clients without a password may use, besides localhost and IP addresses; repeatable")
	f.Var(file(&c.tls.Certificate), "tls-cert", "PEM certificate that enables TLS for clients, reloaded on change")
	f.Var(file(&c.tls.Key), "tls-key", "PEM private key for --tls-cert")
	f.Var(file(&c.tls.CA), "tls-client-ca", "Require client certificates signed by a CA in this PEM file")
	return f
}

func (c *config) semaphoreFlags() *pflag.FlagSet {
	f := newSection("Semaphores")
	s := &c.server
	f.Var(optionalDuration(&c.defaultLease), "default-lease", "Lease duration if neither the request nor the semaphore sets one "+
		"(default: 30s; with Sentinel or a Redis Cluster, 90s or a lower --max-lease)")
	testFlag(f, duration(&s.Limits.DefaultIdle), "default-idle", "How long to keep an unused semaphore that SEM.ACQUIRE created")
	f.Var(duration(&s.MaxLease), "max-lease", "Longest LEASE that a client may request; less than the default also rejects PERSIST")
	f.Var(duration(&s.MaxWait), "max-wait", "Longest WAIT that may block a connection. ASYNC waits have no limit")
	f.Var(integer(&s.Limits.MaxWaiters), "max-waiters", "Maximum number of waiters per semaphore")
	f.Var(integer(&s.Limits.MaxWaitersAll), "max-waiters-all", "Maximum number of waiters in total")
	f.Var(integer(&s.Limits.MaxSemaphores), "max-semaphores", "Maximum number of semaphores")
	f.Var(size(&c.maxMemory), "max-memory", "Quota for holders, and in cluster mode also for semaphores and waiters; 0 for none (default: a quarter of the memory limit, or 1GiB)")
	return f
}

func (c *config) clusterFlags() *pflag.FlagSet {
	f := newSection(clusterSection)
	n := &c.cluster
	f.Var(text(&n.DataDir, "DIR"), "data-dir", "Directory for the Raft log and snapshots, created if missing")
	f.Var(text(&n.Label, "NAME"), "node-id", "Name of this node (default: the host name)")
	f.Var(list(&n.Join, "HOST:PORT,...", splitCommas), "join", "Peer addresses of the cluster's nodes; repeatable; a DNS name may resolve to several nodes")
	f.Var(integer(&n.BootstrapExpect), "bootstrap-expect", "Number of empty nodes that form a new cluster; 0 to join an existing one")
	f.Var(address(&n.PeerListen), "peer-listen", "Address for other nodes (default: "+defaultPeerListen+" with --join or --bootstrap-expect)")
	f.Var(address(&n.PeerAdvertise), "peer-advertise", "Address at which other nodes reach this one (default: --peer-listen)")
	f.Var(file(&c.secretFile), "cluster-secret-file", "File with a shared secret of at least 32 characters that secures traffic between nodes")
	f.Var(file(&n.PeerSecurity.CertFile), "peer-cert", "PEM certificate for mutual TLS between nodes, reloaded on change")
	f.Var(file(&n.PeerSecurity.KeyFile), "peer-key", "PEM private key for --peer-cert")
	f.Var(file(&n.PeerSecurity.CAFile), "peer-ca", "PEM file with the CAs that sign the nodes' certificates")
	f.BoolVar(&n.PeerSecurity.Plain, "plain-peers", false, "Allow remote nodes without encryption or authentication (insecure)")
	f.Var(duration(&n.ElectionTimeout), "election-timeout", "Time without contact from the leader before an election starts")
	testFlag(f, duration(&n.WaiterGrace), "waiter-grace", "How long waiters keep their queue positions after their node stops or fails")
	testFlag(f, integer(&n.SnapshotBytes), "snapshot-bytes", "Size of the Raft log, in bytes, that triggers a snapshot; it grows with a state above 256MiB")
	f.Var(text(&n.RecoverSingle, "NODE@TERM:INDEX"), "recover-single", "Continue with this node alone after a permanent loss of quorum, once; the survivor logs the value; may lose recent changes")
	return f
}

func (c *config) redisFlags() *pflag.FlagSet {
	f := newSection(redisSection)
	r := &c.redis
	// The URL is parsed later, because an error from a flag would print the password.
	f.Var(text(&c.redisURL, "URL"), "redis", "Redis 7.0 or later that stores the semaphores: redis://user:password@host:port/db, unix:/path?db=N, "+
		"redis-sentinel://host:port,.../MASTER?db=N or redis-cluster://host:port,...; use the rediss schemes for TLS")
	f.Var(text(&r.Prefix, "TEXT"), "redis-prefix", "Prefix of all Redis keys")
	f.Var(file(&r.Redis.PasswordFile), "redis-password-file", "File with the Redis password on its first line, read for each connection")
	f.Var(nonEmpty(text(&r.Redis.SentinelUsername, "NAME")), "redis-sentinel-username", "Sentinel user")
	f.Var(file(&r.Redis.SentinelPasswordFile), "redis-sentinel-password-file", "File with the Sentinel password on its first line")
	f.Var(file(&r.Redis.CAFile), "redis-ca", "PEM file with the CAs that sign Redis's certificate (default: the system's CAs)")
	f.Var(file(&r.Redis.CertFile), "redis-cert", "PEM client certificate for Redis, read for each connection")
	f.Var(file(&r.Redis.KeyFile), "redis-key", "PEM private key for --redis-cert")
	f.Var(text(&r.Redis.ServerName, "NAME"), "redis-server-name", "Name to expect in Redis's certificate (default: the dialed host)")
	f.Var(duration(&r.Redis.Timeout), "redis-timeout", "Timeout for connecting to Redis and for each reply")
	f.BoolVar(&r.Redis.IgnoreReplicas, "redis-ignore-replicas", false, "Answer before Redis's replicas have a grant; faster, but a failover can then exceed a limit")
	f.BoolVar(&r.NoRestore, "redis-no-restore", false, "Start anew when Redis loses data, as after FLUSHDB between tests; a crash of Redis can then exceed a limit")
	testFlag(f, duration(&r.ReconcileEvery), "reconcile-every", "Interval between checks for lost permits")
	f.Var(duration(&r.ReconcileGrace), "reconcile-grace", "How long a semaphore's List of free permits must stay unchanged before its lost permits are replenished; a busy one takes 21 times as long")
	return f
}
