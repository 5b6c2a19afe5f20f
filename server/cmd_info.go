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
	wanted := map[string]bool{}
	for _, arg := range args {
		wanted[strings.ToLower(arg)] = true
	}
	all := len(args) == 0 || wanted["all"] || wanted["everything"] || wanted["default"]
	var sections []string
	add := func(name string, fields func() []Field) {
		if key := strings.ToLower(name); all || wanted[key] {
			sections = append(sections, "# "+name+"\r\n"+formatFields(fields()))
			delete(wanted, key)
		}
	}
	s := c.server
	add("Server", s.serverInfo)
	add("Clients", s.clientsInfo)
	add("Memory", memoryInfo)
	add("Persistence", func() []Field { return []Field{{"loading", "0"}} }) // ioredis waits for this
	add("Stats", s.statsInfo)
	add("Replication", func() []Field { return []Field{{"role", "master"}, {"connected_slaves", "0"}} })
	add("Cluster", func() []Field { return []Field{field("cluster_enabled", oneIf(s.cfg.ClusterCommands))} })
	add("Semaphores", s.semaphoresInfo)
	if s.cfg.Report != nil && (all || len(wanted) > 0) {
		for _, section := range s.cfg.Report() {
			add(section.Name, func() []Field { return section.Fields })
		}
	}
	return verbatim(strings.Join(sections, "\r\n")), nil
}

// formatFields returns "name:value" lines. In values, it replaces anything that a client could mistake for a line break.
func formatFields(fields []Field) string {
	var text strings.Builder
	for _, f := range fields {
		words := strings.FieldsFunc(f.Value, func(r rune) bool { return unicode.IsSpace(r) || unicode.IsControl(r) })
		text.WriteString(f.Name + ":" + strings.Join(words, " ") + "\r\n")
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
	ready, reason := "1", ""
	if err := s.ready(); err != nil {
		ready, reason = "0", err.Error()
	}
	uptime := time.Since(s.started)
	return []Field{
		{"redis_version", redisVersion},
		{"semserver_version", s.cfg.Version},
		{"semserver_ready", ready},
		{"semserver_unready_reason", reason},
		{"redis_mode", s.redisMode()},
		{"os", runtime.GOOS},
		field("arch_bits", strconv.IntSize),
		{"go_version", runtime.Version()},
		field("process_id", os.Getpid()),
		{"run_id", s.runID},
		field("uptime_in_seconds", int(uptime.Seconds())),
		field("uptime_in_days", int(uptime.Hours()/24)),
	}
}

func (s *Server) redisMode() string {
	if s.cfg.ClusterCommands {
		return "cluster"
	}
	return "standalone"
}

func (s *Server) clientsInfo() []Field {
	return []Field{
		field("connected_clients", metricValue(s.metrics.connections)),
		field("maxclients", s.cfg.MaxClients),
		field("blocked_clients", metricValue(s.metrics.waiting)),
	}
}

// memoryInfo avoids runtime.ReadMemStats, which stops the world.
func memoryInfo() []Field {
	samples := []rtmetrics.Sample{
		{Name: "/memory/classes/heap/objects:bytes"},
		{Name: "/memory/classes/total:bytes"},
		{Name: "/memory/classes/heap/released:bytes"},
	}
	rtmetrics.Read(samples)
	return []Field{
		field("used_memory", samples[0].Value.Uint64()),
		field("used_memory_rss", samples[1].Value.Uint64()-samples[2].Value.Uint64()),
		{"maxmemory", "0"},
		{"maxmemory_policy", "noeviction"},
	}
}

func (s *Server) statsInfo() []Field {
	var commands int64
	for _, cmd := range s.commands.list {
		commands += metricValue(cmd.calls)
	}
	return []Field{
		field("total_connections_received", s.lastConnID.Load()),
		field("total_commands_processed", commands),
		field("rejected_connections", metricValue(s.metrics.rejected)),
	}
}

func (s *Server) semaphoresInfo() []Field {
	m, limits := s.metrics, s.cfg.Limits
	return []Field{
		field("grants_immediate", metricValue(m.grantsImmediate)),
		field("grants_waited", metricValue(m.grantsWaited)),
		field("grants_replayed", metricValue(m.grantsReplayed)),
		field("grants_revoked", metricValue(m.revoked)),
		field("releases", metricValue(m.releases)),
		field("renewals", metricValue(m.renewals)),
		field("waiter_disconnects", metricValue(m.hangups)),
		field("default_lease_ms", limits.DefaultLease.Milliseconds()),
		field("default_idle_ms", limits.DefaultIdle.Milliseconds()),
		field("max_lease_ms", s.cfg.MaxLease.Milliseconds()),
		field("max_wait_ms", s.cfg.MaxWait.Milliseconds()),
		field("max_waiters", limits.MaxWaiters),
		field("max_waiters_all", limits.MaxWaitersAll),
		field("max_semaphores", limits.MaxSemaphores),
	}
}
