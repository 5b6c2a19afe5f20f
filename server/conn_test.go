package server

import (
	"bufio"
	"bytes"
	"context"
	"crypto/sha256"
	"errors"
	"io"
	"net"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/semserver/semserver/internal/session"
	"github.com/semserver/semserver/server/internal/stream"
)

func TestMalformedInputDoesNotAffectOtherClients(t *testing.T) {
	r := start(t)
	other := r.dial(t)
	for _, h := range malformedInputs {
		c := r.dial(t).raw(h)
		c.CloseWrite(t)
		c.readToEOF()
		other.send("PING").want("+PONG\r\n")
	}
}

func TestProtocolErrorFollowsEarlierReplies(t *testing.T) {
	c := start(t).dial(t)
	c.raw(request("SEM.CREATE k 1") + request("SEM.ACQUIRE k HOLDER a") + "*1\r\n$-5\r\n" + strings.Repeat("x", 300_000))
	want := "+OK\r\n" + grantOf("a", 1) + "-ERR Protocol error: invalid bulk length\r\n"
	if got := c.readToEOF(); got != want {
		t.Errorf("got %q, want %q", got, want)
	}
}

// FuzzConn checks that any input gets well-formed replies, and leaves no connection or waiter behind.
func FuzzConn(f *testing.F) {
	for _, path := range []string{"semaphores", "connection", "transaction", "redis/pubsub", "redis/client", "redis/connection"} {
		text, err := os.ReadFile("testdata/" + path + ".txt")
		if err != nil {
			f.Fatal(err)
		}
		var script strings.Builder
		for line := range strings.Lines(string(text)) {
			if cmd, ok := strings.CutPrefix(line, "a> "); ok {
				script.WriteString(cmd)
				f.Add(cmd)
			}
		}
		f.Add(script.String())
	}
	for _, h := range malformedInputs {
		f.Add("HELLO 3\r\n" + h)
	}
	f.Add("MULTI\r\nSEM.CREATE k 1\r\nHELLO\r\nEXEC\r\nSEM.ACQUIRE k\r\nSEM.ACQUIRE k WAIT 9999\r\nPING\r\n")
	f.Fuzz(func(t *testing.T, data string) {
		// The server stops reading a longer input while a command waits, and Go's fuzzer gives up after ten seconds.
		data = data[:min(len(data), stream.BufferSize)]

		fake := newFake()
		s := New(fake, testConfig())
		clientEnd, serverEnd := net.Pipe()
		served := make(chan struct{})
		go func() { s.ServeConn(serverEnd); close(served) }()
		read := make(chan error)
		go func() {
			r := bufio.NewReader(clientEnd)
			for {
				if _, err := readReply(r); err != nil {
					io.Copy(io.Discard, clientEnd)
					read <- err
					return
				}
			}
		}()
		clientEnd.SetWriteDeadline(time.Now().Add(testTimeout))
		io.WriteString(clientEnd, data)
		clientEnd.Close()
		if err := <-read; !errors.Is(err, io.EOF) && !errors.Is(err, io.ErrUnexpectedEOF) && !errors.Is(err, io.ErrClosedPipe) {
			t.Errorf("a reply is malformed: %v", err)
		}
		select {
		case <-served:
		case <-time.After(testTimeout):
			t.Fatalf("still served after %q", data)
		}
		for key := range fake.sems {
			if _, waiting := fake.held(key); waiting != 0 {
				t.Errorf("%d wait for %q", waiting, key)
			}
		}
		if err := s.Shutdown(context.Background()); err != nil {
			t.Error(err)
		}
	})
}

// FuzzPipeline checks that batching is invisible: a pipeline that arrives in arbitrary chunks gets the same
// replies as its commands sent one at a time. Each byte of the program selects a command.
func FuzzPipeline(f *testing.F) {
	commands := []string{
		"AUTH sesame", "SEM.ACQUIRE k HOLDER a CAPACITY 1", "SEM.ACQUIRE k HOLDER b WAIT 50", "SEM.RELEASE k a", "PING",
		"MULTI", "SEM.RELEASE k b", "SEM.HOLDERS k", "EXEC", "NOSUCH", "SEM.ACQUIRE k WAIT x", "SUBSCRIBE x", "UNSUBSCRIBE",
		"DISCARD", "RESET", "AUTH wrong", "HELLO 3 AUTH default sesame",
	}
	for seed := range byte(50) {
		random := sha256.Sum256([]byte{seed})
		f.Add(append([]byte{0}, random[:]...), random[:seed%4])
	}
	for i := range commands {
		f.Add(bytes.Repeat([]byte{byte(i)}, 2000), []byte{})
	}

	// The server delays each command of a client that has not logged in, and disconnects it at the login deadline.
	// The program and its QUIT must end before then.
	maxProgram := int(testConfig().HandshakeTimeout/session.WrongPasswordDelay) - 2
	f.Fuzz(func(t *testing.T, program, chunkSizes []byte) {
		program = program[:min(len(program), maxProgram)]

		var pipeline, want string
		inBubble(t, func(t *testing.T, r *testServer) {
			c := r.pipe(t).noTimeout()
			for _, b := range program {
				command := commands[int(b)%len(commands)]
				pipeline += request(command)
				want += c.do(command)
			}
		}, withPassword)
		inBubble(t, func(t *testing.T, r *testServer) {
			c := r.pipe(t).noTimeout()
			go writeInChunks(c.Conn, pipeline+request("QUIT"), chunkSizes)
			if got := c.readToEOF(); got != want+"+OK\r\n" {
				t.Errorf("pipeline %q:\ngot  %q\nwant %q", pipeline, got, want)
			}
		}, withPassword)
	})
}

// malformedInputs must end only their own connection.
var malformedInputs = []string{
	"*1\r\n$9223372036854775807\r\n", "*9223372036854775807\r\n", "*1000000000\r\n", "*1\r\n$2000000000\r\nx",
	"*1\r\n$-2\r\n", "*1\r\n:5\r\n", "POST / HTTP/1.1\r\nHost: x\r\n\r\n", "*-5\r\n$1\r\n", "$4 PING\r\n",
	"*0\r\n*-1\r\n*1\r\n$4\r\nPING\r\n", "PING\r\nECHO \"a\\x41 b\" 'c\\'d'\r\n\r\n", "*2\r\n$4\r\nECHO\r\n$0\r\n\r\n",
	"$9223372036854775807 x\r\n", "*1\r\n$+4\r\nPING\r\n", "*+1\r\n", "* 1\r\n", "*1\n$4\nPING\n", "\"", "'\n", "\\x\n",
}

// writeInChunks writes data in pieces, whose lengths follow from sizes.
func writeInChunks(w io.Writer, data string, sizes []byte) {
	for i := 0; data != ""; i++ {
		n := len(data)
		if len(sizes) > 0 {
			n = min(n, int(sizes[i%len(sizes)])%61+1)
		}
		io.WriteString(w, data[:n])
		data = data[n:]
	}
}
