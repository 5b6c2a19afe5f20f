// Package transcript runs tests that are written as a conversation with a server:
//
//	# A comment.
//	a> SEM.ACQUIRE pool HOLDER h1   client a sends a command; "..." quotes as in Go
//	a< [h1 $t1 0 ~30000 0]          its next reply must match this pattern
//	a<3 raw "_\r\n"                 the exact bytes of the reply; <2 and <3 apply to one RESP version
//	a< eventually {waiters 0 ...}   a repeats its command until the reply matches
//	a< waiting                      a's "SEM.ACQUIRE key HOLDER id" is queued and has no reply
//	a< closed                       the server has closed the connection
//	a! close                        a disconnects; also reset and half-close
//	a! sleep 100ms                  time passes
//	a! assert $t2 > $t1             compares a variable with a variable or a number
//
// The patterns are:
//
//	5  word  "two words"  +OK  (nil)   an integer, bulk strings, a simple string, null
//	-NOSEM no such                     an error that starts with these words; in an array, only the code
//	[a b]  {key value}                 an array, a map; a final ... allows more elements
//	*                                  any value except an error
//	$name                              a variable: set by its first match, and usable in commands
//	~30000                             a remaining time: positive, at most this, and not much less
package transcript
