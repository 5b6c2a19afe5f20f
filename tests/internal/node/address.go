package node

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"net"
	"sync"
	"sync/atomic"
)

// FreeAddr returns a free address on 127.0.0.1. See FreeAddrOn.
func FreeAddr() (string, error) { return FreeAddrOn("127.0.0.1") }

const (
	firstPort = 10_000
	lastPort  = 30_000
	// blockSize is the number of ports that each test process reserves.
	blockSize = 1000
	tries     = 100
)

// block is a port range reserved by this process, so that parallel test binaries do not collide.
type block struct {
	claim net.Listener // holds the first port until the process exits
	first int
	tried atomic.Int64
}

var own = sync.OnceValues(claimBlock)

func claimBlock() (*block, error) {
	const blocks = (lastPort - firstPort) / blockSize
	var last error
	for _, i := range rand.Perm(blocks) {
		first := firstPort + i*blockSize
		l, err := net.Listen("tcp", fmt.Sprintf("127.0.0.1:%d", first))
		if err == nil {
			return &block{claim: l, first: first}, nil
		}
		last = err
	}
	return nil, fmt.Errorf("no block of ports is free: %w", last)
}

// FreeAddrOn returns a free address on ip, cycling through this process's block. The port is below the
// ephemeral range, so it stays free while a node restarts.
func FreeAddrOn(ip string) (string, error) {
	b, err := own()
	if err != nil {
		return "", err
	}
	var last error
	for range tries {
		l, err := net.Listen("tcp", fmt.Sprintf("%s:%d", ip, b.first+1+int(b.tried.Add(1)-1)%(blockSize-1)))
		if err != nil {
			last = errors.Join(last, err)
			continue
		}
		defer l.Close()
		return l.Addr().String(), nil
	}
	return "", fmt.Errorf("no free port of %s: %w", ip, last)
}
