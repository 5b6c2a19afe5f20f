package command

import (
	"math"
	"slices"
	"time"

	"github.com/semserver/semserver/semaphore"
)

// DefaultMaxLease only catches mistakes, such as a wrong unit. A lower limit is the operator's policy, which PERSIST
// must not bypass.
const DefaultMaxLease = 24 * time.Hour

// Bounds are the longest times that a request may ask for.
type Bounds struct {
	// MaxWait is the longest WAIT that may block a connection. It does not apply with ASYNC.
	MaxWait time.Duration
	// MaxLease is the longest LEASE that a client may request. Below DefaultMaxLease, it also rejects PERSIST.
	MaxLease time.Duration
}

// Parser parses the commands of one client. It is not safe for concurrent use.
//
// It reads the arguments from left to right, and keeps the first error, so the functions in parse.go need no error checks.
type Parser struct {
	bounds    *Bounds
	templates *Templates
	label     string // the default LABEL: client name and address
	user      string // the client's user
	lastKey   string // the previous command's key, reused to save an allocation if the next key is the same

	// These fields describe the current command.
	call   Call     // a copy, because a pointer would move the caller's call to the heap
	args   [][]byte // the arguments that have not been read yet
	option string   // the keyword that nextOption read last, in upper case
	seen   uint32   // bit i is set once call.Spec.options[i] has been read
	err    error    // the first error
}

// NewParser returns a parser for a client without a name. All parsers of a server share bounds and templates.
func NewParser(bounds *Bounds, templates *Templates) Parser {
	return Parser{bounds: bounds, templates: templates}
}

// SetClient sets the user and the default label of the following requests.
func (p *Parser) SetClient(client semaphore.Client) {
	p.user = client.User
	p.label = client.Label()
}

// Parse fills in c from the arguments after the command's name, whose number Lookup has checked. c.Spec must be set. The
// call keeps no reference to args.
func (p *Parser) Parse(c *Call, args [][]byte) error {
	// A command without a parser has a handler, which interprets the arguments itself.
	if c.Spec.parse == nil {
		c.Args = make([]string, len(args))
		for i, arg := range args {
			c.Args[i] = string(arg)
		}
		return nil
	}

	p.call = *c
	p.args = args
	p.seen = 0
	p.err = nil

	request := c.Spec.parse(p)
	p.args = nil // it points into the read buffer, which may be released
	if p.err != nil {
		return p.err
	}

	*c = p.call
	c.Request = request
	c.usesPrivilege = c.Spec.privileged != nil && p.has(c.Spec.privileged.option)
	return nil
}

// failf records an error, unless there is an earlier one.
func (p *Parser) failf(format string, args ...any) {
	if p.err == nil {
		p.err = errorf(format, args...)
	}
}

// nextOption reads one of the keywords in the command's usage. It returns false at the end or after an error.
func (p *Parser) nextOption() bool {
	if p.err != nil || len(p.args) == 0 {
		return false
	}

	word := p.next("option")
	for i, option := range p.call.Spec.options {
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

	p.failf("unknown option '%s'; SEM.HELP shows the syntax", Escape(string(word)))
	return false
}

// atValue reports whether there is a next argument, and it is not a keyword of the command. It is for an optional value.
func (p *Parser) atValue() bool {
	if len(p.args) == 0 {
		return false
	}
	return !slices.ContainsFunc(p.call.Spec.options, func(option string) bool { return isKeyword(p.args[0], option) })
}

// accept reads the next argument if it is the keyword, and reports whether it was. It is for a keyword that belongs to
// the current option, and so may occur again after another option.
func (p *Parser) accept(keyword string) bool {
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
func (p *Parser) has(option string) bool {
	return p.seen&(1<<slices.Index(p.call.Spec.options, option)) != 0
}

// next reads an argument. In all parser methods, argName is the argument's name in error messages.
func (p *Parser) next(argName string) []byte {
	if len(p.args) == 0 {
		p.failf("%s needs a value", argName)
		return nil
	}
	arg := p.args[0]
	p.args = p.args[1:]
	return arg
}

// text reads a string of up to semaphore.MaxName bytes.
func (p *Parser) text(argName string) string {
	arg := p.next(argName)
	if len(arg) > semaphore.MaxName {
		p.failf("%s is longer than %d bytes", argName, semaphore.MaxName)
		return ""
	}
	return string(arg)
}

// name is like text, but rejects the empty string.
func (p *Parser) name(argName string) string {
	s := p.text(argName)
	if s == "" {
		p.failf("%s is empty", argName)
	}
	return s
}

// key reads the first argument. The arity check has made sure that there is one.
func (p *Parser) key() string {
	if p.lastKey != "" && string(p.args[0]) == p.lastKey {
		p.args = p.args[1:]
	} else {
		p.lastKey = p.name("key")
	}
	return p.lastKey
}

// integer reads a number from low to high, inclusive. low must not be negative.
func (p *Parser) integer(argName string, low, high int64) int64 {
	n, ok := parseUint(p.next(argName))
	if !ok || n < uint64(low) || n > uint64(high) {
		p.failf("%s must be a whole number from %d to %d", argName, low, high)
	}
	return int64(n)
}

func (p *Parser) capacity(argName string) int64 { return p.integer(argName, 0, semaphore.MaxCapacity) }

// token reads a fencing token. It rejects 0, which the backend would take to mean any token.
func (p *Parser) token(argName string) int64 { return p.integer(argName, 1, semaphore.MaxCapacity) }

// duration reads a time in milliseconds. The hint is appended to the error.
func (p *Parser) duration(argName string, low, high time.Duration, hint string) time.Duration {
	return p.parseDuration(p.next(argName), argName, low, high, hint)
}

// parseDuration is like duration, for an argument that has already been read.
func (p *Parser) parseDuration(arg []byte, argName string, low, high time.Duration, hint string) time.Duration {
	n, ok := parseUint(arg)
	if !ok || n < uint64(low.Milliseconds()) || n > uint64(high.Milliseconds()) {
		p.failf("%s must be a whole number of milliseconds from %d to %d%s", argName, low.Milliseconds(), high.Milliseconds(), hint)
	}
	return time.Duration(n) * time.Millisecond
}

// lease returns the lease that the current option asks for, which is LEASE or PERSIST. previous is the lease from an
// earlier option, or 0. A command may have only one of the two options.
func (p *Parser) lease(previous time.Duration) time.Duration {
	if previous != 0 {
		p.failf("LEASE and PERSIST are mutually exclusive")
	}

	if p.option != "PERSIST" {
		return p.duration("LEASE", time.Millisecond, p.bounds.MaxLease, ", the server's --max-lease")
	}
	if p.bounds.MaxLease < DefaultMaxLease {
		p.failf("PERSIST is not allowed on this server: its --max-lease is %d ms", p.bounds.MaxLease.Milliseconds())
	}
	return semaphore.Persist
}

func (p *Parser) cursor(argName string) uint64 {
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
