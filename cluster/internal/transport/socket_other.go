//go:build !linux

package transport

import "net/netip"

func bindSource(uintptr, netip.Addr) {}
