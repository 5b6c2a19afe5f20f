package redisd

import (
	"errors"
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/semserver/semserver/internal/testing/process"
	"github.com/semserver/semserver/internal/testing/proxy"
	"github.com/semserver/semserver/internal/testing/resptest"
)

const (
	// timeout limits every wait in this package.
	timeout = 60 * time.Second
	// pollInterval is how often waitFor checks its condition.
	pollInterval = 10 * time.Millisecond
)

// Durable returns the settings that make a server sync every write before it replies.
func Durable() []string { return []string{"--appendonly", "yes", "--appendfsync", "always"} }

// Server is a redis-server that keeps its address and directory across restarts.
type Server struct {
	Addr string // host:port
	Dir  string // data directory

	// Proxy listens on Addr and carries all connections to the server, even those of its replicas. It is nil unless the
	// server is from RunProxiedSentinels or RunProxiedCluster.
	Proxy *proxy.Proxy

	args []string         // command-line arguments
	proc *process.Process // nil unless the server was started
}

// New configures a server with a free address and a new subdirectory of dir, without starting it.
// Settings are redis-server arguments, such as "--maxmemory", "10mb".
func New(dir string, settings ...string) (*Server, error) {
	s := &Server{Addr: FreeAddr()}
	host, port, err := net.SplitHostPort(s.Addr)
	if err != nil {
		return nil, fmt.Errorf("configure redis-server: %w", err)
	}
	s.Dir = filepath.Join(dir, port)
	if err := os.Mkdir(s.Dir, 0o700); err != nil {
		return nil, fmt.Errorf("configure redis-server: %w", err)
	}
	s.args = append([]string{
		"--bind", host, "--bind-source-addr", host, "--port", port, "--protected-mode", "no",
		"--dir", s.Dir, "--save", "", "--appendonly", "no", "--enable-debug-command", "yes",
	}, settings...)
	return s, nil
}

// Run starts a server that runs until the test ends.
func Run(t testing.TB, settings ...string) *Server {
	t.Helper()
	s, err := New(t.TempDir(), settings...)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(s.Kill)
	if err := s.Start(); err != nil {
		t.Fatal(err)
	}
	return s
}

// addProxy puts a proxy in front of a server that has not started yet. The server announces the proxy's address.
func (s *Server) addProxy(t testing.TB) error {
	listener, err := net.Listen("tcp", FreeAddr())
	if err != nil {
		return fmt.Errorf("start proxy: %w", err)
	}
	s.Proxy = proxy.Serve(listener, s.Addr)
	t.Cleanup(func() { _ = s.Proxy.Close() })

	s.Addr = s.Proxy.Addr
	host, port, _ := strings.Cut(s.Addr, ":")
	s.args = append(s.args, "--replica-announce-ip", host, "--replica-announce-port", port, "--cluster-announce-port", port)
	return nil
}

// Start runs the server and returns once it accepts connections and has loaded its data.
func (s *Server) Start() error {
	if err := s.Launch(); err != nil {
		return err
	}
	return s.Ready()
}

// Launch starts the server without waiting for it. See [Server.Ready].
func (s *Server) Launch() error {
	if s.proc != nil {
		return errors.New("start redis-server: already started")
	}
	proc, err := process.Start(exec.Command("redis-server", s.args...), isReady)
	if err != nil {
		return err
	}
	s.proc = proc
	return nil
}

func isReady(logLine string) bool {
	return strings.Contains(logLine, "Ready to accept connections") || strings.Contains(logLine, "Sentinel ID is")
}

// Ready waits until a launched server accepts connections. On timeout it kills the server.
func (s *Server) Ready() error {
	if err := s.proc.AwaitReady(); err != nil {
		return fmt.Errorf("redis-server: %w\n%s", err, s.Log())
	}
	return nil
}

// Log returns the output of the current process. It is empty after Kill or Stop.
func (s *Server) Log() string {
	if s.proc == nil {
		return ""
	}
	return s.proc.Log()
}

// Kill sends SIGKILL and waits for the process to exit. It is idempotent.
func (s *Server) Kill() {
	if s.proc == nil {
		return
	}
	s.proc.Kill()
	s.proc = nil
}

// Stop sends SIGTERM and waits for the process to exit. Redis first updates its replicas and its files.
func (s *Server) Stop() error {
	proc := s.proc
	if proc == nil {
		return nil
	}
	s.proc = nil
	if err := proc.Stop(); err != nil {
		return fmt.Errorf("stop redis-server: %w\n%s", err, proc.Log())
	}
	return nil
}

// Restart kills the server if it is running, and starts it with the data on disk.
func (s *Server) Restart() error {
	s.Kill()
	return s.Start()
}

// RestartEmpty is like Restart, but deletes the data first.
func (s *Server) RestartEmpty() error {
	s.Kill()
	if err := os.RemoveAll(s.Dir); err != nil {
		return fmt.Errorf("clear data directory: %w", err)
	}
	if err := os.Mkdir(s.Dir, 0o700); err != nil {
		return fmt.Errorf("clear data directory: %w", err)
	}
	return s.Start()
}

// Pause sends SIGSTOP. Connections stay open, but get no replies.
func (s *Server) Pause() error {
	if s.proc == nil {
		return errors.New("pause redis-server: not running")
	}
	s.proc.Pause()
	return nil
}

// Resume sends SIGCONT.
func (s *Server) Resume() error {
	if s.proc == nil {
		return errors.New("resume redis-server: not running")
	}
	s.proc.Resume()
	return nil
}

// URL returns the value of semserver's --redis flag for this server.
func (s *Server) URL() string { return "redis://" + s.Addr }

// Pid returns the process ID, or 0 if the server is not running.
func (s *Server) Pid() int {
	if s.proc == nil {
		return 0
	}
	return s.proc.Pid()
}

// Do runs a command on a new connection. The reply is nil, an int64, a string or a []any of these.
// An error reply is returned as the error.
func (s *Server) Do(args ...any) (any, error) {
	c, err := resptest.Dial(s.Addr)
	if err != nil {
		return nil, err
	}
	defer c.Close()
	reply, err := c.Do(args...)
	if replyErr, ok := reply.(resptest.Error); ok {
		return nil, replyErr
	}
	if status, ok := reply.(resptest.Simple); ok {
		return string(status), err
	}
	return reply, err
}

// MustDo is like Do, but fails the test on an error.
func (s *Server) MustDo(t testing.TB, args ...any) any {
	t.Helper()
	reply, err := s.Do(args...)
	if err != nil {
		t.Fatalf("%v: %v", args, err)
	}
	return reply
}

// Calls returns how often Redis has run these commands in total. Their names are in lower case.
func (s *Server) Calls(commands ...string) (total int) {
	for _, command := range commands {
		var calls int
		_, _ = fmt.Sscanf(s.Field("cmdstat_"+command), "calls=%d", &calls) // no field before the first call
		total += calls
	}
	return total
}

// Field returns a field of INFO, or "" if the field is missing or the server is unreachable.
func (s *Server) Field(name string) string {
	text, err := s.Do("INFO", "all")
	if err != nil {
		return ""
	}
	return resptest.InfoFields(text)[name]
}

// waitFor polls until cond is true.
func waitFor(what string, cond func() bool) error {
	for end := time.Now().Add(timeout); time.Now().Before(end); time.Sleep(pollInterval) {
		if cond() {
			return nil
		}
	}
	return fmt.Errorf("wait for %s: timed out after %v", what, timeout)
}
