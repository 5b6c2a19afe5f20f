package command

import "strings"

// Arg describes an argument, or a group of arguments, in the terms of COMMAND DOCS.
type Arg struct {
	Name     string
	Kind     string // key, string, integer, pattern, pure-token, block or oneof
	Keyword  string // precedes the value, as in "WAIT ms"
	Optional bool
	Multiple bool
	Children []Arg // the arguments inside a block or oneof
}

// parseUsage parses a usage line such as "key [LEASE ms | PERSIST] [id...]". Upper-case words are keywords, and
// other words are values. Brackets enclose an optional part. Keywords and alternatives must be in brackets.
func parseUsage(usage string) []Arg {
	spaced := strings.NewReplacer("[", "[ ", "]", " ]").Replace(usage)
	words := usageWords(strings.Fields(spaced + " ]"))
	return words.sequence()
}

// usageWords is the unparsed rest of a usage line. It ends with an extra "]", so the whole line parses like the
// inside of a bracket, and peek always has a word to return.
type usageWords []string

func (u *usageWords) peek() string { return (*u)[0] }

func (u *usageWords) next() string {
	word := u.peek()
	*u = (*u)[1:]
	return word
}

// sequence parses arguments up to the next "]" or "|".
func (u *usageWords) sequence() (specs []Arg) {
	for u.peek() != "]" && u.peek() != "|" {
		word := u.next()
		switch {
		case word == "[":
			specs = append(specs, u.optional())
		case isValue(word):
			specs = append(specs, valueSpec("", word))
		case isValue(u.peek()):
			specs = append(specs, valueSpec(word, u.next()))
		default:
			specs = append(specs, Arg{Name: strings.ToLower(word), Kind: "pure-token", Keyword: word})
		}
	}
	return specs
}

// optional parses alternatives and the closing bracket.
func (u *usageWords) optional() Arg {
	choices := []Arg{groupSpec("block", u.sequence())}
	for u.next() == "|" {
		choices = append(choices, groupSpec("block", u.sequence()))
	}
	spec := groupSpec("oneof", choices)
	spec.Optional = true
	return spec
}

// isValue reports whether a word of a usage line is a placeholder for a value, rather than a keyword or punctuation.
func isValue(word string) bool { return word != strings.ToUpper(word) }

// groupSpec combines children into a spec of the given kind, "block" or "oneof". A single child is returned as it
// is.
func groupSpec(kind string, children []Arg) Arg {
	if len(children) == 1 {
		return children[0]
	}
	return Arg{Name: children[0].Name, Kind: kind, Children: children}
}

// valueSpec describes a value, whose type follows from its name. keyword may be empty.
func valueSpec(keyword, word string) Arg {
	spec := Arg{Kind: "string", Keyword: keyword}
	spec.Name, spec.Multiple = strings.CutSuffix(word, "...")
	switch spec.Name {
	case "key", "pattern":
		spec.Kind = spec.Name
	case "ms", "n", "capacity", "cursor", "index", "protover", "token", "client-id":
		spec.Kind = "integer"
	}
	return spec
}

// keywords returns the keywords of specs and their children.
func keywords(specs []Arg) (all []string) {
	for _, s := range specs {
		if s.Keyword != "" {
			all = append(all, s.Keyword)
		}
		all = append(all, keywords(s.Children)...)
	}
	return all
}
