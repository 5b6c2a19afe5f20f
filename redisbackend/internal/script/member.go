package script

import "strings"

// Members of the ZSET of holders that start with internalPrefix are extra or quarantined permits. A holder that
// happens to start with it is escaped.
const (
	internalPrefix = "\x00semserver:"
	escapePrefix   = internalPrefix + "="
)

func memberOf(holder string) string {
	if strings.HasPrefix(holder, internalPrefix) {
		return escapePrefix + holder
	}
	return holder
}

func holderOf(member string) string { return strings.TrimPrefix(member, escapePrefix) }
