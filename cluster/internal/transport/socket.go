package transport

import (
	"net"
	"net/netip"
	"time"
)

// TCP keepalive detects within 20 seconds that a peer has lost power.
const (
	keepaliveIdle     = 10 * time.Second
	keepaliveInterval = 5 * time.Second
	keepaliveCount    = 2
	// userTimeout is the same limit for data that was sent and not acknowledged.
	userTimeout = keepaliveIdle + keepaliveCount*keepaliveInterval
)

// setKeepalive enables dead peer detection. It ignores errors, because the connection works without it.
func setKeepalive(c net.Conn) {
	tcp, ok := c.(*net.TCPConn)
	if !ok {
		return
	}
	tcp.SetKeepAliveConfig(net.KeepAliveConfig{
		Enable:   true,
		Idle:     keepaliveIdle,
		Interval: keepaliveInterval,
		Count:    keepaliveCount,
	})
	if raw, err := tcp.SyscallConn(); err == nil {
		raw.Control(func(fd uintptr) { setUserTimeout(fd, userTimeout) })
	}
}

// interrupt makes the pending and future reads and writes of c fail, by setting a deadline in the past.
func interrupt(c net.Conn) { c.SetDeadline(time.Unix(1, 0)) }

// ipOf returns the IP address of a TCP endpoint, or the zero Addr.
func ipOf(end net.Addr) netip.Addr {
	tcp, ok := end.(*net.TCPAddr)
	if !ok {
		return netip.Addr{}
	}
	return tcp.AddrPort().Addr().Unmap()
}

// canBind reports whether source can be the local address of a connection to target. A link-local source is
// left to the system, which knows the interface.
func canBind(source, target netip.Addr) bool {
	if !source.IsValid() || source.IsUnspecified() || source.Zone() != "" {
		return false
	}
	sameFamily := source.Is4() == target.Is4()
	sameScope := source.IsLoopback() == target.IsLoopback()
	return sameFamily && sameScope
}
