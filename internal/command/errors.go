package command

import (
	"fmt"
	"strings"

	"github.com/semserver/semserver/semaphore"
)

// ArityError is the error for a command with too few or too many arguments.
func ArityError(command string) error {
	return errorf("wrong number of arguments for '%s' command", command)
}

// UnknownError is the error for a command that does not exist. It starts with Redis's wording, which client libraries
// match on. The rest is for a user who takes this server for Redis.
func UnknownError(args [][]byte) error {
	quoted := ""
	for _, arg := range args[1:] {
		if room := maxQuotedBytes - len(quoted); room > 0 {
			quoted += "'" + Truncate(arg[:min(len(arg), room)]) + "' "
		}
	}
	const hint = "this is semserver, which has semaphores and none of Redis's data types; see SEM.HELP"
	return errorf("unknown command '%s', with args beginning with: %s(%s)", Truncate(args[0]), quoted, hint)
}

// maxQuotedBytes limits how much of a client's input an error repeats.
const maxQuotedBytes = 128

// Truncate shortens input for an error as Redis does: at a NUL byte or at maxQuotedBytes.
func Truncate[T string | []byte](input T) string {
	s, _, _ := strings.Cut(string(input[:min(len(input), maxQuotedBytes)]), "\x00")
	return s
}

// Escape shortens input for an error, and escapes unprintable characters.
func Escape(input string) string {
	quoted := fmt.Sprintf("%.*q", maxQuotedBytes, input)
	return quoted[1 : len(quoted)-1]
}

func errorf(format string, args ...any) error {
	return semaphore.Errorf(semaphore.CodeInvalid, format, args...)
}
