package script

import (
	"strconv"
	"strings"
)

const hashSlots = 16384

// hashTag returns the part of a key that Redis Cluster hashes.
func hashTag(key string) string {
	_, rest, _ := strings.Cut(key, "{")
	tag, _, closed := strings.Cut(rest, "}")
	if closed && tag != "" {
		return tag
	}
	return key
}

// hashSlot returns the slot of a key: its CRC-16/XMODEM, as in the Redis Cluster specification.
func hashSlot(key string) int {
	const polynomial = 0x1021
	var crc uint16
	for _, b := range []byte(hashTag(key)) {
		crc ^= uint16(b) << 8
		for range 8 {
			carry := crc&0x8000 != 0
			crc <<= 1
			if carry {
				crc ^= polynomial
			}
		}
	}
	return int(crc) % hashSlots
}

// tagsBySlot returns a short hash tag for each slot: the first number in base 36 that hashes to it.
func tagsBySlot() []string {
	tags := make([]string, hashSlots)
	missing := hashSlots
	for n := uint64(0); missing > 0; n++ {
		tag := strconv.FormatUint(n, 36)
		if slot := hashSlot(tag); tags[slot] == "" {
			tags[slot] = tag
			missing--
		}
	}
	return tags
}
