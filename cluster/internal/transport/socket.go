package transport

import (
	"net"
	"net/netip"
	"time"
)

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
