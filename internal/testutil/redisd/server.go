package redisd

import (
	"bufio"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/semserver/semserver/internal/testutil/resptest"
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
// Do runs a command on a new connection. The reply is nil, an int64, a string or a []any of these.
// An error reply is returned as the error.
type Server struct {
	Addr string // host:port
	Dir  string // data directory

	args []string // command-line arguments
	proc *process // nil unless the server was started
}

// process is one run of a Server.
type process struct {
	*os.Process
	ready  chan struct{}
	exited chan struct{}
	exit   error // valid once exited is closed

	mu  sync.Mutex
	log strings.Builder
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
	p := &process{ready: make(chan struct{}), exited: make(chan struct{})}
	started := make(chan error, 1)
	go p.run(s.args, started)
	if err := <-started; err != nil {
		return fmt.Errorf("start redis-server: %w", err)
	}
	s.proc = p
	return nil
}

// run starts the process and waits for it to exit. It locks its thread because of exitWithParent.
func (p *process) run(args []string, started chan<- error) {
	runtime.LockOSThread()
	command := exec.Command("redis-server", args...)
	command.SysProcAttr = exitWithParent()
	out, err := command.StdoutPipe()
	if err == nil {
		command.Stderr = command.Stdout
		err = command.Start()
	}
	if err != nil {
		started <- err
		return
	}
	p.Process = command.Process
	started <- nil
	p.readLog(out)
	p.exit = command.Wait()
	close(p.exited)
}

// readLog collects the output until the process exits.
func (p *process) readLog(out io.Reader) {
	open := false
	for lines := bufio.NewScanner(out); lines.Scan(); {
		p.mu.Lock()
		p.log.WriteString(lines.Text() + "\n")
		p.mu.Unlock()
		if ready := strings.Contains(lines.Text(), "Ready to accept connections") || strings.Contains(lines.Text(), "Sentinel ID is"); ready && !open {
			open = true
			close(p.ready)
		}
	}
}

// Ready waits until a launched server accepts connections. On timeout it kills the server.
func (s *Server) Ready() error {
	p := s.proc
	select {
	case <-p.ready:
		return nil
	case <-p.exited:
		return fmt.Errorf("redis-server exited before it was ready: %w\n%s", p.exit, s.Log())
	case <-time.After(timeout):
		log := s.Log()
		s.Kill()
		return fmt.Errorf("redis-server was not ready within %v\n%s", timeout, log)
	}
}

// Log returns the output of the current process. It is empty after Kill or Stop.
func (s *Server) Log() string {
	if s.proc == nil {
		return ""
	}
	s.proc.mu.Lock()
	defer s.proc.mu.Unlock()
	return s.proc.log.String()
}

// Kill sends SIGKILL and waits for the process to exit. It is idempotent.
func (s *Server) Kill() {
	if s.proc == nil {
		return
	}
	// Kill fails only if the process has already exited.
	_ = s.proc.Kill()
	<-s.proc.exited
	s.proc = nil
}

// Stop sends SIGTERM and waits for the process to exit. Redis first updates its replicas and its files.
func (s *Server) Stop() error {
	if s.proc == nil {
		return nil
	}
	_ = s.proc.Signal(syscall.SIGTERM)
	select {
	case <-s.proc.exited:
	case <-time.After(timeout):
		log := s.Log()
		s.Kill()
		return fmt.Errorf("redis-server did not stop within %v\n%s", timeout, log)
	}
	s.proc = nil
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
func (s *Server) Pause() error { return s.signal(syscall.SIGSTOP) }

// Resume sends SIGCONT.
func (s *Server) Resume() error { return s.signal(syscall.SIGCONT) }

func (s *Server) signal(sig syscall.Signal) error {
	if s.proc == nil {
		return errors.New("signal redis-server: not running")
	}
	return s.proc.Signal(sig)
}

// URL returns the value of semserver's --redis flag for this server.
func (s *Server) URL() string { return "redis://" + s.Addr }

// Pid returns the process ID, or 0 if the server is not running.
func (s *Server) Pid() int {
	if s.proc == nil {
		return 0
	}
	return s.proc.Pid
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

// Field returns a field of INFO, or "" if the field is missing or the server is unreachable.
func (s *Server) Field(name string) string {
	text, err := s.Do("INFO", "all")
	if err != nil {
		return ""
	}
	for line := range strings.Lines(fmt.Sprint(text)) {
		if value, ok := strings.CutPrefix(strings.TrimSpace(line), name+":"); ok {
			return value
		}
	}
	return ""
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
