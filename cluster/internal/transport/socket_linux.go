package transport

import (
	"net/netip"

	"golang.org/x/sys/unix"
)

// bindSource sets the source address, so that peers see the address they know. If that fails, the system chooses.
func bindSource(fd uintptr, source netip.Addr) {
	// Let connect choose the source port. bind would take a port for this socket alone, while connect can use the
	// same port for different destinations.
	unix.SetsockoptInt(int(fd), unix.IPPROTO_IP, unix.IP_BIND_ADDRESS_NO_PORT, 1)
	var address unix.Sockaddr = &unix.SockaddrInet6{Addr: source.As16()}
	if source.Is4() {
		address = &unix.SockaddrInet4{Addr: source.As4()}
	}
	_ = unix.Bind(int(fd), address)
}
