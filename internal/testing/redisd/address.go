package redisd

import (
	"fmt"
	"os"
	"sync/atomic"
)

const (
	// Ports stay below the ephemeral range, including the cluster bus port, which is 10,000 higher.
	firstPort = 10_000
	ports     = 10_000
)

// portsUsed counts the ports that FreeAddr has returned.
var portsUsed atomic.Int64

// IP returns a loopback address that is unique to this process.
func IP() string {
	pid := os.Getpid()
	return fmt.Sprintf("127.%d.%d.%d", 100+pid>>16&0x7f, pid>>8&0xff, pid&0xff)
}

// FreeAddr returns an unused host:port. It is safe for concurrent use.
func FreeAddr() string {
	return fmt.Sprintf("%s:%d", IP(), firstPort+(portsUsed.Add(1)-1)%ports)
}
