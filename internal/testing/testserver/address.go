package testserver

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"net"
	"strconv"
	"sync"
	"syscall"
	"testing"
)

// A node needs its ports before it starts, and needs them again after a restart. Port 0 does not provide that, because
// the kernel may give a closed port to any outgoing connection. So the ports come from below the ephemeral range, and
// each test process claims its own block of them.
const (
	firstPort = 10_000
	blockSize = 1000
	blocks    = 20
)

// FreeAddr returns an address on 127.0.0.1 that no other test gets until this one ends.
func FreeAddr(t testing.TB) string {
	t.Helper()
	return FreeAddrOn(t, "127.0.0.1")
}

// FreeAddrOn is like FreeAddr for another loopback address.
func FreeAddrOn(t testing.TB, ip string) string {
	t.Helper()
	b, err := ownBlock()
	if err != nil {
		t.Fatal(err)
	}
	port, err := b.reserve(ip)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { b.release(port) })
	return net.JoinHostPort(ip, strconv.Itoa(port))
}

var ownBlock = sync.OnceValues(claimBlock)

// block is a range of ports that belongs to one process. It is safe for concurrent use.
type block struct {
	// claim listens on the first port of the block, which keeps other processes from claiming it.
	claim net.Listener

	mu sync.Mutex
	// free lists the other ports unless they are reserved. A released port goes to the end, so that a client that is
	// still retrying does not reach the server of the next test.
	free []int
}

func claimBlock() (*block, error) {
	for _, i := range rand.Perm(blocks) {
		first := firstPort + i*blockSize
		claim, err := net.Listen("tcp", fmt.Sprintf("127.0.0.1:%d", first))
		if errors.Is(err, syscall.EADDRINUSE) {
			continue
		}
		if err != nil {
			return nil, fmt.Errorf("claim a block of ports: %w", err)
		}

		b := &block{claim: claim}
		for port := first + 1; port < first+blockSize; port++ {
			b.free = append(b.free, port)
		}
		return b, nil
	}
	return nil, fmt.Errorf("all %d blocks of ports are in use; run fewer packages at once with -p", blocks)
}

// reserve returns a port on which nothing listens at ip.
func (b *block) reserve(ip string) (int, error) {
	for {
		port, ok := b.next()
		if !ok {
			return 0, errors.New("all ports of this process are in use")
		}

		// The probe dials instead of listening. A process that another test forks would inherit a listener, and keep
		// the port busy until its exec.
		conn, err := net.Dial("tcp", net.JoinHostPort(ip, strconv.Itoa(port)))
		if errors.Is(err, syscall.ECONNREFUSED) {
			return port, nil
		}
		if err != nil {
			return 0, fmt.Errorf("probe a port: %w", err)
		}
		conn.Close() // an unrelated program has this port
	}
}

func (b *block) next() (port int, ok bool) {
	b.mu.Lock()
	defer b.mu.Unlock()
	if len(b.free) == 0 {
		return 0, false
	}
	port = b.free[0]
	b.free = b.free[1:]
	return port, true
}

func (b *block) release(port int) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.free = append(b.free, port)
}
