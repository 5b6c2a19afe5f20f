//go:build !linux

package transport

import (
	"net/netip"
	"time"
)

func setUserTimeout(uintptr, time.Duration) {}

func bindSource(uintptr, netip.Addr) {}
