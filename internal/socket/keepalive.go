package socket

import (
	"net"
	"time"
)

// TCP keepalive detects within 20 seconds that the machine at the other end has failed.
const (
	keepAliveIdle     = 10 * time.Second
	keepAliveInterval = 5 * time.Second
	keepAliveCount    = 2
	// userTimeout applies the same 20 seconds while sent data is unacknowledged. TCP sends no keepalive probes in
	// that state.
	userTimeout = keepAliveIdle + keepAliveCount*keepAliveInterval
)

// EnableKeepAlive configures a TCP connection, as [New] does. It ignores errors, because the connection works without
// keepalive.
func EnableKeepAlive(c net.Conn) {
	tcp, ok := c.(*net.TCPConn)
	if !ok {
		return
	}
	tcp.SetKeepAliveConfig(net.KeepAliveConfig{Enable: true, Idle: keepAliveIdle, Interval: keepAliveInterval, Count: keepAliveCount})
	if raw, err := tcp.SyscallConn(); err == nil {
		raw.Control(setUserTimeout)
	}
}
