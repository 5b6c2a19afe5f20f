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
func (u *usageWords) sequence() (args []Arg) {
	for u.peek() != "]" && u.peek() != "|" {
		word := u.next()
		switch {
		case word == "[":
			args = append(args, u.optional())
		case isValue(word):
			args = append(args, valueArg("", word))
		case isValue(u.peek()):
			args = append(args, valueArg(word, u.next()))
		default:
			args = append(args, Arg{Name: strings.ToLower(word), Kind: "pure-token", Keyword: word})
		}
	}
	return args
}

// optional parses alternatives and the closing bracket.
func (u *usageWords) optional() Arg {
	choices := []Arg{groupArg("block", u.sequence())}
	for u.next() == "|" {
		choices = append(choices, groupArg("block", u.sequence()))
	}
	arg := groupArg("oneof", choices)
	arg.Optional = true
	return arg
}

// isValue reports whether a word of a usage line is a placeholder for a value, rather than a keyword or punctuation.
func isValue(word string) bool { return word != strings.ToUpper(word) }

// groupArg combines children into an argument of the given kind, "block" or "oneof". A single child is returned as it
// is.
func groupArg(kind string, children []Arg) Arg {
	if len(children) == 1 {
		return children[0]
	}
	return Arg{Name: children[0].Name, Kind: kind, Children: children}
}

// valueArg describes a value, whose type follows from its name. keyword may be empty.
func valueArg(keyword, word string) Arg {
	arg := Arg{Kind: "string", Keyword: keyword}
	arg.Name, arg.Multiple = strings.CutSuffix(word, "...")
	switch arg.Name {
	case "key", "pattern":
		arg.Kind = arg.Name
	case "ms", "n", "capacity", "cursor", "index", "protover", "token", "client-id":
		arg.Kind = "integer"
	}
	return arg
}

// keywords returns the keywords of args and their children.
func keywords(args []Arg) (all []string) {
	for _, s := range args {
		if s.Keyword != "" {
			all = append(all, s.Keyword)
		}
		all = append(all, keywords(s.Children)...)
	}
	return all
}
