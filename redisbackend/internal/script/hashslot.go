package script

import (
	"strconv"
	"strings"
)

const hashSlots = 16384

// hashTag returns the part of a key that Redis Cluster hashes.
func hashTag(key string) string {
	_, rest, _ := strings.Cut(key, "{")
	if tag, _, closed := strings.Cut(rest, "}"); closed && tag != "" {
		return tag
	}
	return key
}

// hashSlot returns the slot of a key: its CRC-16/XMODEM, as in the Redis Cluster specification.
func hashSlot(key string) int {
	var crc uint16
	for _, b := range []byte(hashTag(key)) {
		crc ^= uint16(b) << 8
		for range 8 {
			crc = crc<<1 ^ 0x1021*(crc>>15)
		}
	}
	return int(crc) % hashSlots
}

// tagsBySlot returns a short hash tag for each slot: the first number in base 36 that hashes to it.
func tagsBySlot() []string {
	tags := make([]string, hashSlots)
	for n, missing := uint64(0), hashSlots; missing > 0; n++ {
		tag := strconv.FormatUint(n, 36)
		if slot := hashSlot(tag); tags[slot] == "" {
			tags[slot] = tag
			missing--
		}
	}
	return tags
}
