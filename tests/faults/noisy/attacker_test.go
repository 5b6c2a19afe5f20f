//go:build noisy

package noisy

import (
	"context"
	"crypto/tls"
	"fmt"
	"io"
	"net"
	"net/http"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/semserver/semserver/internal/testing/redisd"
	"github.com/semserver/semserver/internal/testing/resptest"
	"github.com/semserver/semserver/internal/testing/testserver"
	"github.com/semserver/semserver/internal/testing/testutil"
)

// attack is the behavior of a greedy client.
type attack struct {
	name        string
	flags       []string // for the server
	clusterOnly bool
	redisOnly   bool
	peerPort    bool // it needs a cluster of several nodes that have a secret
	tls         bool // it needs the ports of --tls-listen and --https

	// setup runs once, to its end, before the clock starts. It may be nil.
	setup func(a *attacker)
	// round is repeated until the time is up, by each of the clients.
	round func(a *attacker)
	// clients is the number of attackers that run rounds at once. 0 means 1.
	clients int
	// want is an outcome that the rounds must get at least once. It shows that the attack has reached its target.
	want string
}

// The outcomes of a request, apart from error codes such as "OOM" and HTTP statuses such as "503".
const (
	succeeded    = "succeeded"    // any reply but null or an error
	null         = "null"         // a null reply, or a refusal with DETAILS
	disconnected = "disconnected" // the connection failed before the time was up
	unread       = "unread"       // the attacker did not read the reply
)

// target is the deployment under attack.
type target struct {
	node  *testserver.Node
	redis *redisd.Server // nil in cluster mode
	ports tlsPorts       // empty unless attack.tls is set
}

// tlsPorts are the addresses at which a server expects TLS from its clients.
type tlsPorts struct {
	redis string
	https string
}

// run runs the attack, and returns how often its rounds got each outcome.
func (a attack) run(victim target, duration time.Duration) map[string]int {
	if a.setup != nil {
		builder := &attacker{target: victim, ctx: context.Background(), name: "setup", outcomes: newTally()}
		defer builder.hangUp()
		a.setup(builder)
	}

	ctx, stop := context.WithCancel(context.Background())
	outcomes := newTally()
	var running sync.WaitGroup
	for i := range max(a.clients, 1) {
		client := &attacker{target: victim, ctx: ctx, name: strconv.Itoa(i), outcomes: outcomes}
		running.Go(func() {
			defer client.hangUp()
			for ctx.Err() == nil {
				a.round(client)
			}
		})
	}

	// On a slow machine, the attack may need more time to reach its target.
	time.Sleep(duration)
	deadline := time.Now().Add(testutil.Timeout)
	for !outcomes.has(a.want) && time.Now().Before(deadline) {
		time.Sleep(10 * time.Millisecond)
	}
	stop()
	running.Wait()
	return outcomes.counts
}

// tally counts outcomes. It is safe for concurrent use.
type tally struct {
	mu     sync.Mutex
	counts map[string]int
}

func newTally() *tally { return &tally{counts: map[string]int{}} }

func (t *tally) add(outcome string) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.counts[outcome]++
}

func (t *tally) has(outcome string) bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.counts[outcome] > 0
}

// command is a command's name and arguments.
type command []any

// attacker is one greedy client. Its methods count outcomes instead of returning errors, because the server may reject
// or disconnect it at any time. It is not safe for concurrent use.
type attacker struct {
	target
	ctx      context.Context // done when the time is up
	name     string          // unique among the attackers
	lastID   int
	conn     *resptest.Conn // to the Redis port; nil until it is needed, and after a failure
	outcomes *tally

	clientHello []byte // see replayClientHello
}

// newID returns a name that no attacker has used before.
func (a *attacker) newID() string {
	a.lastID++
	return a.name + "-" + strconv.Itoa(a.lastID)
}

// do sends a command and returns its reply, or nil if the connection fails.
func (a *attacker) do(args ...any) any {
	return a.pipeline(1, func(int) command { return args })
}

// pipeline sends n commands without waiting in between, and returns the last reply, or nil if the connection fails.
func (a *attacker) pipeline(n int, build func(i int) command) any {
	if !a.connect() {
		return nil
	}
	conn := a.conn
	requests := encode(n, build)

	// The server stops reading if its replies are not read, so both must happen at once.
	var writing sync.WaitGroup
	defer writing.Wait()
	writing.Go(func() { conn.Write(requests) })

	var reply any
	for range n {
		var err error
		reply, err = conn.Receive(resptest.Timeout)
		if err != nil {
			a.countFailure()
			a.hangUp()
			return nil
		}
		a.outcomes.add(outcomeOf(reply))
	}
	return reply
}

// sendWithoutReading writes to a new connection, and keeps it open until the time is up.
func (a *attacker) sendWithoutReading(addr string, requests []byte) {
	conn, err := a.dial(addr)
	if err != nil {
		a.countFailure()
		return
	}
	a.outcomes.add(unread)
	conn.Write(requests)
	<-a.ctx.Done()
}

// replayClientHello starts a TLS handshake at an address, and hangs up as soon as the server has done its part.
func (a *attacker) replayClientHello(addr string) {
	if a.clientHello == nil {
		client, recorder := net.Pipe()
		go tls.Client(client, &tls.Config{InsecureSkipVerify: true}).Handshake()
		buffer := make([]byte, 1<<16)
		n, _ := recorder.Read(buffer)
		recorder.Close()
		a.clientHello = buffer[:n]
	}

	// The nodes use other loopback addresses than this one.
	dialer := net.Dialer{LocalAddr: &net.TCPAddr{IP: net.IPv4(127, 0, 0, 1)}}
	conn, err := dialer.DialContext(a.ctx, "tcp", addr)
	if err != nil {
		a.countFailure()
		return
	}
	defer conn.Close()

	conn.SetDeadline(time.Now().Add(resptest.Timeout))
	conn.Write(a.clientHello)
	if _, err := conn.Read(make([]byte, 1)); err != nil {
		a.countFailure()
		return
	}
	a.outcomes.add(succeeded)
}

// http sends a request to the HTTP port and reads the response.
func (a *attacker) http(method, path, body string) {
	request, _ := http.NewRequestWithContext(a.ctx, method, "http://"+a.node.HTTP+path, strings.NewReader(body))
	response, err := http.DefaultClient.Do(request)
	if err != nil {
		a.countFailure()
		return
	}
	defer response.Body.Close()
	io.Copy(io.Discard, response.Body)
	a.outcomes.add(strconv.Itoa(response.StatusCode))
}

// sleep waits for a duration, or until the time is up.
func (a *attacker) sleep(d time.Duration) {
	select {
	case <-time.After(d):
	case <-a.ctx.Done():
	}
}

// hangUp closes the connection to the Redis port. The next command opens a new one.
func (a *attacker) hangUp() {
	if a.conn != nil {
		a.conn.Close()
		a.conn = nil
	}
}

// connect makes sure that there is a connection to the Redis port, and reports whether it succeeded.
func (a *attacker) connect() bool {
	if a.conn != nil {
		return true
	}
	conn, err := a.dial(a.node.Addr)
	if err != nil {
		a.countFailure()
		return false
	}
	a.conn = conn
	return true
}

// dial opens a connection that is closed when the time is up.
func (a *attacker) dial(addr string) (*resptest.Conn, error) {
	conn, err := resptest.Dial(addr)
	if err != nil {
		return nil, err
	}
	context.AfterFunc(a.ctx, func() { conn.Close() })
	return conn, nil
}

func (a *attacker) countFailure() {
	if a.ctx.Err() == nil {
		a.outcomes.add(disconnected)
	}
}

func outcomeOf(reply any) string {
	if resptest.IsRefusal(reply) {
		return null
	}
	switch reply := reply.(type) {
	case nil:
		return null
	case resptest.Error:
		code, _, _ := strings.Cut(fmt.Sprint(reply), " ")
		return code
	}
	return succeeded
}

// encode returns n commands as they are sent to the Redis port.
func encode(n int, build func(i int) command) []byte {
	var requests []byte
	for i := range n {
		requests = resptest.Encode(requests, build(i)...)
	}
	return requests
}
