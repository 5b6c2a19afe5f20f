package netfault

import (
	"bufio"
	"errors"
	"io"
	"net"
	"os"
	"reflect"
	"strings"
	"sync"
	"testing"
	"time"

	"go.uber.org/goleak"

	"github.com/semserver/semserver/internal/testutil"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

const (
	// How long to wait for expected data, and to confirm that none arrives.
	timeout     = testutil.Timeout
	quietPeriod = 100 * time.Millisecond
)

// newNetwork returns a network of two nodes, and the listeners of the nodes.
func newNetwork(t *testing.T) (nw *Network, first, second net.Listener) {
	t.Helper()
	listen := func(node int) net.Listener {
		l, err := net.Listen("tcp", NodeIP(node)+":0")
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { l.Close() })
		return l
	}
	first = listen(1)
	second = listen(2)
	nw, err := New(first.Addr().String(), second.Addr().String())
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(nw.Close)
	return nw, first, second
}

// newEchoNetwork returns a network of two nodes in which node 1 is down and node 2 is an echo server.
func newEchoNetwork(t *testing.T) *Network {
	t.Helper()
	nw, first, l := newNetwork(t)
	first.Close()
	var echoes sync.WaitGroup
	echoes.Go(func() {
		for {
			c, err := l.Accept()
			if err != nil {
				return
			}
			echoes.Go(func() {
				defer c.Close()
				_, _ = io.Copy(c, c)
			})
		}
	})
	t.Cleanup(func() {
		nw.Close()
		l.Close()
		echoes.Wait()
	})
	return nw
}

// testConn sends and receives lines of text.
type testConn struct {
	*testing.T
	*net.TCPConn
	in *bufio.Reader
}

func dial(t *testing.T, nw *Network) testConn {
	t.Helper()
	c, err := dialFrom("127.0.1.1", nw.Advertise(2))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { c.Close() })
	return testConn{t, c, bufio.NewReader(c)}
}

func dialFrom(sourceIP, addr string) (*net.TCPConn, error) {
	d := net.Dialer{LocalAddr: &net.TCPAddr{IP: net.ParseIP(sourceIP)}}
	c, err := d.Dial("tcp", addr)
	if err != nil {
		return nil, err
	}
	return c.(*net.TCPConn), nil
}

func (c testConn) send(text string) {
	c.Helper()
	if _, err := c.Write([]byte(text + "\n")); err != nil {
		c.Fatalf("write: %v", err)
	}
}

func (c testConn) expect(want string) {
	c.Helper()
	_ = c.SetReadDeadline(time.Now().Add(timeout))
	if got, err := c.in.ReadString('\n'); err != nil || got != want+"\n" {
		c.Fatalf("got %q, %v, want %q", got, err, want)
	}
}

func (c testConn) expectNothing() {
	c.Helper()
	_ = c.SetReadDeadline(time.Now().Add(quietPeriod))
	if got, err := c.in.ReadByte(); !errors.Is(err, os.ErrDeadlineExceeded) {
		c.Fatalf("got %q, %v, want a timeout", got, err)
	}
}

func (c testConn) expectClosed() {
	c.Helper()
	_ = c.SetReadDeadline(time.Now().Add(timeout))
	if got, err := c.in.ReadByte(); err == nil || errors.Is(err, os.ErrDeadlineExceeded) {
		c.Fatalf("got %q, %v, want a broken connection", got, err)
	}
}

// expectRejected checks that the dial fails or the connection is closed.
func expectRejected(t *testing.T, sourceIP, addr string) {
	t.Helper()
	c, err := dialFrom(sourceIP, addr)
	if err != nil {
		return
	}
	defer c.Close()
	testConn{t, c, bufio.NewReader(c)}.expectClosed()
}

func TestForward(t *testing.T) {
	nw := newEchoNetwork(t)
	c := dial(t, nw)
	c.send("hello")
	c.expect("hello")
	_ = c.CloseWrite()
	_ = c.SetReadDeadline(time.Now().Add(timeout))
	if _, err := c.in.ReadByte(); !errors.Is(err, io.EOF) {
		t.Errorf("read after CloseWrite: got %v, want EOF", err)
	}
}

func TestCut(t *testing.T) {
	nw := newEchoNetwork(t)
	c := dial(t, nw)
	c.send("hello")
	c.expect("hello")

	nw.Set(Rule{Cut: true}, Link{1, 2})

	c.expectClosed()
	expectRejected(t, "127.0.1.1", nw.Advertise(2))
	nw.Heal()
	again := dial(t, nw)
	again.send("hello")
	again.expect("hello")
}

func TestCutIsDirectional(t *testing.T) {
	nw := newEchoNetwork(t)
	c := dial(t, nw)
	nw.Set(Rule{Cut: true}, Link{2, 1})
	c.send("hello")
	c.expect("hello")
}

func TestHold(t *testing.T) {
	for name, held := range map[string][]Link{
		"outbound": {{1, 2}}, "inbound": {{2, 1}}, "both": Between([]int{1}, []int{2}),
	} {
		t.Run(name, func(t *testing.T) {
			nw := newEchoNetwork(t)
			before := dial(t, nw)
			before.send("hello")
			before.expect("hello")

			nw.Set(Rule{Hold: true}, held...)

			before.send("again")
			before.expectNothing()
			after := dial(t, nw)
			after.send("new")
			after.expectNothing()
			nw.Heal()
			before.expect("again")
			after.expect("new")
		})
	}
}

func TestHoldIsDirectional(t *testing.T) {
	nw, l, _ := newNetwork(t)
	dialed, err := dialFrom("127.0.1.2", nw.Advertise(1))
	if err != nil {
		t.Fatal(err)
	}
	defer dialed.Close()
	accepted, err := l.Accept()
	if err != nil {
		t.Fatal(err)
	}
	defer accepted.Close()
	one := testConn{t, accepted.(*net.TCPConn), bufio.NewReader(accepted)}
	two := testConn{t, dialed, bufio.NewReader(dialed)}

	nw.Set(Rule{Hold: true}, Link{1, 2})

	two.send("from 2")
	one.expect("from 2")
	one.send("from 1")
	two.expectNothing()
	nw.Heal()
	two.expect("from 1")
}

func TestHoldDelaysEOF(t *testing.T) {
	nw := newEchoNetwork(t)
	c := dial(t, nw)
	c.send("hello")
	c.expect("hello")
	nw.Set(Rule{Hold: true}, Link{2, 1})
	_ = c.CloseWrite() // makes the echo server close its side
	c.expectNothing()
	nw.Heal()
	_ = c.SetReadDeadline(time.Now().Add(timeout))
	if _, err := c.in.ReadByte(); !errors.Is(err, io.EOF) {
		t.Errorf("got %v, want EOF", err)
	}
}

func TestDelayPreservesOrder(t *testing.T) {
	nw := newEchoNetwork(t)
	c := dial(t, nw)
	const delay = 50 * time.Millisecond
	nw.Set(Rule{Delay: delay, Jitter: delay}, Link{2, 1})
	start := time.Now()
	for _, text := range strings.Fields("a b c d e f") {
		c.send(text)
	}
	for _, text := range strings.Fields("a b c d e f") {
		c.expect(text)
	}
	if took := time.Since(start); took < delay {
		t.Errorf("got %v, want at least %v", took, delay)
	}
}

func TestRate(t *testing.T) {
	nw := newEchoNetwork(t)
	c := dial(t, nw)
	nw.Set(Rule{Rate: 50_000}, Link{1, 2})
	start := time.Now()
	text := strings.Repeat("x", 10_000)
	c.send(text)
	c.expect(text)
	c.send("end")
	c.expect("end")
	if took, want := time.Since(start), 200*time.Millisecond; took < want {
		t.Errorf("10 kB at 50 kB/s: got %v, want at least %v", took, want)
	}
}

func TestTargetDown(t *testing.T) {
	nw := newEchoNetwork(t)
	expectRejected(t, "127.0.1.2", nw.Advertise(1))
}

func TestUnknownSource(t *testing.T) {
	nw := newEchoNetwork(t)
	expectRejected(t, "127.0.0.1", nw.Advertise(2))
	if got, want := nw.UnknownSources(), []string{"127.0.0.1 dialed node 2"}; !reflect.DeepEqual(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
}

func TestLinkSets(t *testing.T) {
	for name, c := range map[string]struct{ got, want []Link }{
		"out of":    {OutOf(3, 1), []Link{{1, 2}, {1, 3}}},
		"into":      {Into(3, 1), []Link{{2, 1}, {3, 1}}},
		"partition": {Partition(3, 2), []Link{{2, 1}, {1, 2}, {2, 3}, {3, 2}}},
		"between":   {Between([]int{1, 2}, []int{3}), []Link{{1, 3}, {3, 1}, {2, 3}, {3, 2}}},
		"all":       {All(2), []Link{{1, 2}, {2, 1}}},
	} {
		if !reflect.DeepEqual(c.got, c.want) {
			t.Errorf("%s: got %v, want %v", name, c.got, c.want)
		}
	}
}
