package server

import (
	"fmt"
	"os"
	"runtime"
	rtmetrics "runtime/metrics"
	"strconv"
	"strings"
	"time"
	"unicode"

	"github.com/semserver/semserver/server/internal/stream"
)

// Section is a section of the INFO reply.
type Section struct {
	Name   string
	Fields []Field
}

// Field is one line of a Section.
type Field struct {
	Name, Value string
}

func field(name string, value any) Field { return Field{name, fmt.Sprint(value)} }

// handleInfo computes only the requested sections and does not take the server's lock, because every waiting
// client may send INFO as a health check.
func handleInfo(c *conn, args []string) (any, error) {
	s := c.server

	// missing holds the requested sections that are not in the reply yet.
	missing := map[string]bool{}
	for _, arg := range args {
		missing[strings.ToLower(arg)] = true
	}
	all := len(args) == 0 || missing["all"] || missing["everything"] || missing["default"]

	var sections []string
	add := func(name string, fields func() []Field) {
		key := strings.ToLower(name)
		if all || missing[key] {
			sections = append(sections, "# "+name+"\r\n"+formatFields(fields()))
			delete(missing, key)
		}
	}
	add("Server", s.serverInfo)
	add("Clients", s.clientsInfo)
	add("Memory", s.memoryInfo)
	add("Persistence", persistenceInfo)
	add("Stats", s.statsInfo)
	add("Replication", replicationInfo)
	add("Cluster", clusterInfo)
	add("Semaphores", s.semaphoresInfo)

	// Any section that is still missing may be one of the backend's. Their names are known only after calling
	// Report.
	mayWantBackend := all || len(missing) > 0
	if mayWantBackend && s.cfg.Report != nil {
		for _, section := range s.cfg.Report() {
			add(section.Name, func() []Field { return section.Fields })
		}
	}
	return stream.Verbatim(strings.Join(sections, "\r\n")), nil
}

// formatFields returns "name:value" lines. In values, it replaces anything that a client could mistake for a line break.
func formatFields(fields []Field) string {
	isSeparator := func(r rune) bool { return unicode.IsSpace(r) || unicode.IsControl(r) }

	var text strings.Builder
	for _, f := range fields {
		value := strings.Join(strings.FieldsFunc(f.Value, isSeparator), " ")
		text.WriteString(f.Name + ":" + value + "\r\n")
	}
	return text.String()
}

// ready returns the reason why the backend cannot execute requests, or nil.
func (s *Server) ready() error {
	if s.cfg.Ready == nil {
		return nil
	}
	return s.cfg.Ready()
}

func (s *Server) serverInfo() []Field {
	unreadyReason := ""
	err := s.ready()
	if err != nil {
		unreadyReason = err.Error()
	}

	uptime := time.Since(s.started)
	return []Field{
		{"redis_version", redisVersion},
		{"semserver_version", s.cfg.Version},
		field("semserver_ready", oneIf(err == nil)),
		{"semserver_unready_reason", unreadyReason},
		{"redis_mode", "standalone"},
		{"os", runtime.GOOS},
		field("arch_bits", strconv.IntSize),
		{"go_version", runtime.Version()},
		field("process_id", os.Getpid()),
		{"run_id", s.runID},
		field("uptime_in_seconds", int(uptime.Seconds())),
		field("uptime_in_days", int(uptime.Hours()/24)),
	}
}

func (s *Server) clientsInfo() []Field {
	return []Field{
		field("connected_clients", s.metrics.open.Load()),
		field("maxclients", s.cfg.MaxClients),
		field("blocked_clients", s.sessions.Stats().Waiting),
	}
}

// memoryInfo avoids runtime.ReadMemStats, which stops the world.
func (s *Server) memoryInfo() []Field {
	samples := []rtmetrics.Sample{
		{Name: "/memory/classes/heap/objects:bytes"},
		{Name: "/memory/classes/total:bytes"},
		{Name: "/memory/classes/heap/released:bytes"},
	}
	rtmetrics.Read(samples)
	heapObjects := samples[0].Value.Uint64()
	mapped := samples[1].Value.Uint64()
	released := samples[2].Value.Uint64()

	// Tools for Redis compare used_memory with maxmemory, so it must be the number that the quota limits.
	used := int64(heapObjects)
	if s.cfg.UsedMemory != nil {
		used = s.cfg.UsedMemory()
	}

	return []Field{
		field("used_memory", used),
		field("used_memory_rss", mapped-released),
		field("maxmemory", s.cfg.Limits.MaxMemory),
		{"maxmemory_policy", "noeviction"},
	}
}

// persistenceInfo exists because ioredis waits for loading:0 before it sends commands.
func persistenceInfo() []Field { return []Field{{"loading", "0"}} }

// replicationInfo presents every node as a master, because every node accepts writes.
func replicationInfo() []Field { return []Field{{"role", "master"}, {"connected_slaves", "0"}} }

// clusterInfo tells clients that this is no Redis Cluster, also in cluster mode.
func clusterInfo() []Field { return []Field{{"cluster_enabled", "0"}} }

func (s *Server) statsInfo() []Field {
	return []Field{
		field("total_connections_received", s.lastConnID.Load()),
		field("total_commands_processed", s.sessions.Stats().Commands),
		field("rejected_connections", s.metrics.rejected.Load()),
	}
}

func (s *Server) semaphoresInfo() []Field {
	stats := s.sessions.Stats()
	limits := s.cfg.Limits
	return []Field{
		field("grants_immediate", stats.GrantsImmediate),
		field("grants_waited", stats.GrantsWaited),
		field("grants_replayed", stats.GrantsReplayed),
		field("grants_revoked", stats.GrantsRevoked),
		field("releases", stats.Releases),
		field("renewals", stats.Renewals),
		field("waiter_disconnects", stats.WaiterDisconnects),
		field("default_lease_ms", limits.DefaultLease.Milliseconds()),
		field("default_idle_ms", limits.DefaultIdle.Milliseconds()),
		field("max_lease_ms", s.cfg.MaxLease.Milliseconds()),
		field("max_wait_ms", s.cfg.MaxWait.Milliseconds()),
		field("max_waiters", limits.MaxWaiters),
		field("max_waiters_all", limits.MaxWaitersAll),
		field("max_semaphores", limits.MaxSemaphores),
	}
}

func oneIf(b bool) int64 {
	if b {
		return 1
	}
	return 0
}
