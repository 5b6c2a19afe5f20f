package server

import (
	"math"
	"slices"
	"time"

	"github.com/semserver/semserver/semaphore"
)

// parser reads the arguments of a SEM command from left to right. It keeps the first error, so the functions in
// parse.go need no error checks. A connection reuses its parser.
type parser struct {
	server  *Server
	label   string // the default LABEL: client name and address
	user    string // the client's user
	lastKey string // the previous command's key, reused to save an allocation if the next key is the same

	// These fields describe the current command.
	call   call     // a copy, because a pointer would move the caller's call to the heap
	args   [][]byte // the arguments that have not been read yet
	option string   // the keyword that nextOption read last, in upper case
	seen   uint32   // bit i is set once call.cmd.options[i] has been read
	err    error    // the first error
}

// parse fills in c from the arguments after the command's name. c.cmd must be set.
func (p *parser) parse(c *call, args [][]byte) error {
	p.call = *c
	p.args = args
	p.seen = 0
	p.err = nil

	request := c.cmd.parse(p)
	p.args = nil // it points into the read buffer, which may be released
	if p.err != nil {
		return p.err
	}

	*c = p.call
	c.request = request
	return nil
}

// failf records an error, unless there is an earlier one.
func (p *parser) failf(format string, args ...any) {
	if p.err == nil {
		p.err = errorf(format, args...)
	}
}

// nextOption reads one of the keywords in the command's usage. It returns false at the end or after an error.
func (p *parser) nextOption() bool {
	if p.err != nil || len(p.args) == 0 {
		return false
	}

	word := p.next("option")
	for i, option := range p.call.cmd.options {
		if !isKeyword(word, option) {
			continue
		}
		if p.seen&(1<<i) != 0 {
			p.failf("%s is given twice", option)
			return false
		}
		p.seen |= 1 << i
		p.option = option
		return true
	}

	p.failf("unknown option '%s'", escape(string(word)))
	return false
}

// atValue reports whether there is a next argument, and it is not a keyword of the command. It is for an optional value.
func (p *parser) atValue() bool {
	if len(p.args) == 0 {
		return false
	}
	return !slices.ContainsFunc(p.call.cmd.options, func(option string) bool { return isKeyword(p.args[0], option) })
}

// accept reads the next argument if it is the keyword, and reports whether it was. It is for a keyword that belongs to
// the current option, and so may occur again after another option.
func (p *parser) accept(keyword string) bool {
	if len(p.args) == 0 || !isKeyword(p.args[0], keyword) {
		return false
	}
	p.args = p.args[1:]
	return true
}

// isKeyword compares word to a keyword of upper-case letters, ignoring case.
func isKeyword(word []byte, keyword string) bool {
	if len(word) != len(keyword) {
		return false
	}

	const lowerCaseBit = 'a' - 'A'
	for i, b := range word {
		if b&^lowerCaseBit != keyword[i] {
			return false
		}
	}
	return true
}

// has reports whether the option has been read. It must be in the command's usage.
func (p *parser) has(option string) bool {
	return p.seen&(1<<slices.Index(p.call.cmd.options, option)) != 0
}

// next reads an argument. In all parser methods, argName is the argument's name in error messages.
func (p *parser) next(argName string) []byte {
	if len(p.args) == 0 {
		p.failf("%s needs a value", argName)
		return nil
	}
	arg := p.args[0]
	p.args = p.args[1:]
	return arg
}

// text reads a string of up to semaphore.MaxName bytes.
func (p *parser) text(argName string) string {
	arg := p.next(argName)
	if len(arg) > semaphore.MaxName {
		p.failf("%s is longer than %d bytes", argName, semaphore.MaxName)
		return ""
	}
	return string(arg)
}

// name is like text, but rejects the empty string.
func (p *parser) name(argName string) string {
	s := p.text(argName)
	if s == "" {
		p.failf("%s is empty", argName)
	}
	return s
}

// key reads the first argument. The arity check has made sure that there is one.
func (p *parser) key() string {
	if p.lastKey != "" && string(p.args[0]) == p.lastKey {
		p.args = p.args[1:]
	} else {
		p.lastKey = p.name("key")
	}
	return p.lastKey
}

// integer reads a number from low to high, inclusive. low must not be negative.
func (p *parser) integer(argName string, low, high int64) int64 {
	n, ok := parseUint(p.next(argName))
	if !ok || n < uint64(low) || n > uint64(high) {
		p.failf("%s must be a whole number from %d to %d", argName, low, high)
	}
	return int64(n)
}

func (p *parser) capacity(argName string) int64 { return p.integer(argName, 0, semaphore.MaxCapacity) }

// token reads a fencing token. It rejects 0, which the backend would take to mean any token.
func (p *parser) token(argName string) int64 { return p.integer(argName, 1, semaphore.MaxCapacity) }

// duration reads a time in milliseconds. The hint is appended to the error.
func (p *parser) duration(argName string, low, high time.Duration, hint string) time.Duration {
	return p.parseDuration(p.next(argName), argName, low, high, hint)
}

// parseDuration is like duration, for an argument that has already been read.
func (p *parser) parseDuration(arg []byte, argName string, low, high time.Duration, hint string) time.Duration {
	n, ok := parseUint(arg)
	if !ok || n < uint64(low.Milliseconds()) || n > uint64(high.Milliseconds()) {
		p.failf("%s must be a whole number of milliseconds from %d to %d%s", argName, low.Milliseconds(), high.Milliseconds(), hint)
	}
	return time.Duration(n) * time.Millisecond
}

// lease returns the lease that the current option asks for, which is LEASE or PERSIST. previous is the lease from an
// earlier option, or 0. A command may have only one of the two options.
func (p *parser) lease(previous time.Duration) time.Duration {
	if previous != 0 {
		p.failf("LEASE and PERSIST are mutually exclusive")
	}

	cfg := &p.server.cfg
	if p.option != "PERSIST" {
		return p.duration("LEASE", time.Millisecond, cfg.MaxLease, ", the server's --max-lease")
	}
	if cfg.RejectPersist {
		p.failf("PERSIST is not allowed on this server: its --max-lease is %d ms", cfg.MaxLease.Milliseconds())
	}
	return semaphore.Persist
}

func (p *parser) cursor(argName string) uint64 {
	n, ok := parseUint(p.next(argName))
	if !ok {
		p.failf("%s must be 0 or a cursor from an earlier reply", argName)
	}
	return n
}

// parseUint parses decimal digits. It is on the hot path, where strconv would need a string.
func parseUint(b []byte) (n uint64, ok bool) {
	for _, c := range b {
		if c < '0' || c > '9' {
			return 0, false
		}
		digit := uint64(c - '0')
		if n > math.MaxUint64/10 || 10*n > math.MaxUint64-digit {
			return 0, false // overflow
		}
		n = 10*n + digit
	}
	return n, len(b) > 0
}
