package glob

import (
	"regexp"
	"strings"

	"github.com/semserver/semserver/semaphore"
)

// MaxPattern is the longest pattern that may be compiled.
const MaxPattern = semaphore.MaxName

// special has the characters that do not stand for themselves.
const special = `*?[\`

// Glob is a compiled pattern. It is safe for concurrent use.
type Glob struct {
	// A pattern of the form "name" or "prefix*" is literal, and is matched by comparing strings.
	literal      bool
	trailingStar bool
	prefix       string

	// Other patterns become an automaton with one bit per state (Shift-And; Baeza-Yates and Gonnet, 1992).
	// State i is active if the text so far matches the first i elements of the pattern, not counting stars.
	final   int      // the state in which the whole pattern has matched; during Compile, the current state
	words   int      // length of a state set, which is a bitmap in a []uint64
	advance []uint64 // for each byte value, the set of states i that the byte advances to i+1
	stars   []uint64 // the set of states that have a star, and so stay active on any byte
}

// wordBits is the number of states in one word of a state set.
const wordBits = 64

// addState adds state i to a state set.
func addState(states []uint64, i int) { states[i/wordBits] |= 1 << (i % wordBits) }

// Compile prepares a pattern of at most MaxPattern bytes.
func Compile(pattern string) *Glob {
	prefix := strings.TrimSuffix(pattern, "*")
	if !strings.ContainsAny(prefix, special) {
		return &Glob{literal: true, trailingStar: prefix != pattern, prefix: prefix}
	}

	words := len(pattern)/wordBits + 1
	g := &Glob{words: words, advance: make([]uint64, 256*words), stars: make([]uint64, words)}
	for i := 0; i < len(pattern); {
		c := pattern[i]
		switch {
		case c == '*':
			addState(g.stars, g.final)
			i++
			continue // a star adds a loop to the current state, not a new state
		case c == '?':
			for b := range 256 {
				g.accept(byte(b))
			}
			i++
		case c == '[':
			i = g.compileClass(pattern, i+1)
		case c == '\\' && i+1 < len(pattern):
			g.accept(pattern[i+1])
			i += 2
		default:
			g.accept(c)
			i++
		}
		g.final++
	}
	return g
}

// accept makes c advance the state that is being compiled.
func (g *Glob) accept(c byte) { addState(g.advancedBy(c), g.final) }

func (g *Glob) advancedBy(c byte) []uint64 { return g.advance[int(c)*g.words:][:g.words] }

// compileClass compiles a character class that starts at i, and returns the index after it. As in Redis, an
// unterminated class ends with the pattern.
func (g *Glob) compileClass(pattern string, i int) int {
	var member [256]bool
	negated := i < len(pattern) && pattern[i] == '^'
	if negated {
		i++
	}
	for i < len(pattern) && pattern[i] != ']' {
		switch {
		case pattern[i] == '\\' && i+1 < len(pattern):
			member[pattern[i+1]] = true
			i += 2
		case i+2 < len(pattern) && pattern[i+1] == '-':
			// As in Redis, [z-a] is the same as [a-z].
			first := int(min(pattern[i], pattern[i+2]))
			last := int(max(pattern[i], pattern[i+2]))
			for c := first; c <= last; c++ {
				member[c] = true
			}
			i += 3
		default:
			member[pattern[i]] = true
			i++
		}
	}
	for c, in := range member {
		if in != negated {
			g.accept(byte(c))
		}
	}
	return i + 1
}

// Prefix returns the part of a pattern before its first special character. Every text that matches starts with it.
func Prefix(pattern string) string {
	if end := strings.IndexAny(pattern, special); end >= 0 {
		return pattern[:end]
	}
	return pattern
}

// Match reports whether the whole text matches.
func (g *Glob) Match(text string) bool { return match(g, text) }

// AllowsGroup reports whether a list of patterns allows a group. A pattern that is too long matches nothing.
//
// The state machine calls it, so a change to what a pattern matches needs a new version of package fsm.
func AllowsGroup(patterns semaphore.GroupPatterns, group string) bool {
	if patterns == "" {
		return true
	}
	for pattern := range strings.SplitSeq(strings.TrimSuffix(string(patterns), " "), " ") {
		if len(pattern) <= MaxPattern && Compile(pattern).Match(group) {
			return true
		}
	}
	return false
}

// MatchBytes is Match for bytes.
func (g *Glob) MatchBytes(text []byte) bool { return match(g, text) }

func match[T string | []byte](g *Glob, text T) bool {
	if g.literal {
		n := len(g.prefix)
		if g.trailingStar && len(text) > n {
			text = text[:n]
		}
		return string(text) == g.prefix
	}

	var states [MaxPattern/wordBits + 1]uint64
	active := states[:g.words]
	addState(active, 0)

	for i := 0; i < len(text); i++ {
		var carry uint64 // the state that advances into the next word
		var anyActive uint64
		for w, mask := range g.advancedBy(text[i]) {
			advancing := active[w] & mask
			looping := active[w] & g.stars[w]
			active[w] = advancing<<1 | carry | looping
			carry = advancing >> (wordBits - 1)
			anyActive |= active[w]
		}
		if anyActive == 0 {
			return false
		}
	}

	return active[g.final/wordBits]&(1<<(g.final%wordBits)) != 0
}

// wellFormed matches patterns without a trailing backslash or an unterminated class.
var wellFormed = regexp.MustCompile(`(?s)^([^\\\[]|\\.|\[([^\\\]]|\\.)*\])*$`)

// Valid reports whether pattern is well formed. Like Redis, Compile also accepts malformed patterns.
func Valid(pattern string) bool { return wellFormed.MatchString(pattern) }
