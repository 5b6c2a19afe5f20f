package cluster

import (
	"crypto/rand"
	"encoding/binary"
)

// newIncarnation names one life of a node's process.
func newIncarnation() uint64 {
	var b [8]byte
	for {
		rand.Read(b[:])
		if n := binary.BigEndian.Uint64(b[:]); n != 0 {
			return n
		}
	}
}
