package testutil

import (
	"bufio"
	"fmt"
	"io"
	"net"
	"slices"
	"strings"
	"sync"
	"testing"
)

// HangUp makes a Server close the connection instead of replying.
const HangUp = "hang up"

const ok = "+OK\r\n"

// Handler returns the encoded reply to a command, HangUp, or "" to leave the client waiting. It is called concurrently.
type Handler func(args []string) string

// Server is a scripted Redis server, for replies that are hard to provoke from a real one. It rejects HELLO, replies
// OK to AUTH, CLIENT, PING, INFO and SEM.PING, and passes all other commands to its Handler.
type Server struct {
	listener net.Listener
	handler  Handler
	wg       sync.WaitGroup

	mu       sync.Mutex
	health   string
	commands []string
}

// Serve starts a server on a loopback port. It stops when the test ends.
func Serve(t testing.TB, handler Handler) *Server {
	t.Helper()
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	s := &Server{listener: l, handler: handler, health: ok}
	s.wg.Go(s.accept)
	t.Cleanup(s.stop)
	return s
}

// Addr returns the server's address.
func (s *Server) Addr() string { return s.listener.Addr().String() }

// Commands returns the commands that reached the Handler, with their arguments joined by spaces.
func (s *Server) Commands() []string {
	s.mu.Lock()
	defer s.mu.Unlock()
	return slices.Clone(s.commands)
}

// SetHealth sets the reply to the health checks, INFO and SEM.PING.
func (s *Server) SetHealth(reply string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.health = reply
}

// accept serves connections until the listener is closed, and then closes them. No other goroutine can do that,
// because it could miss a connection that has just been accepted.
func (s *Server) accept() {
	for {
		c, err := s.listener.Accept()
		if err != nil {
			return
		}
		defer c.Close()
		s.wg.Go(func() { s.serve(c) })
	}
}

func (s *Server) stop() {
	s.listener.Close()
	s.wg.Wait()
}

func (s *Server) serve(c net.Conn) {
	defer c.Close()
	for in := bufio.NewReader(c); ; {
		args, err := readCommand(in)
		if err != nil {
			return
		}
		reply := s.reply(args)
		if reply == HangUp {
			return
		}
		if _, err := io.WriteString(c, reply); err != nil {
			return
		}
	}
}

func (s *Server) reply(args []string) string {
	switch strings.ToUpper(args[0]) {
	case "HELLO":
		return "-ERR unknown command\r\n"
	case "AUTH", "CLIENT", "PING":
		return ok
	case "INFO", "SEM.PING":
		s.mu.Lock()
		defer s.mu.Unlock()
		return s.health
	}
	s.mu.Lock()
	s.commands = append(s.commands, strings.Join(args, " "))
	s.mu.Unlock()
	return s.handler(args)
}

func readCommand(in *bufio.Reader) ([]string, error) {
	var n int
	if _, err := fmt.Fscanf(in, "*%d\r\n", &n); err != nil {
		return nil, err
	}
	args := make([]string, n)
	for i := range args {
		var size int
		if _, err := fmt.Fscanf(in, "$%d\r\n", &size); err != nil {
			return nil, err
		}
		text := make([]byte, size+2)
		if _, err := io.ReadFull(in, text); err != nil {
			return nil, err
		}
		args[i] = string(text[:size])
	}
	return args, nil
}

// Replies returns the replies in order, and then repeats the last one.
func Replies(replies ...string) Handler {
	var mu sync.Mutex
	return func([]string) string {
		mu.Lock()
		defer mu.Unlock()
		reply := replies[0]
		if len(replies) > 1 {
			replies = replies[1:]
		}
		return reply
	}
}
