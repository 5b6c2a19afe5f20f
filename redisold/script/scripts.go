package script

import (
	"crypto/sha1"
	_ "embed" // the scripts
	"encoding/hex"
	"strings"
)

// Script is a Lua script as Redis keeps it.
type Script struct {
	Name   string
	Source string
	SHA    string // by which EVALSHA calls it
}

var (
	//go:embed words.lua
	wordsLua string
	//go:embed open.lua
	openLua string
	//go:embed books.lua
	booksLua string
	//go:embed line.lua
	lineLua string
	//go:embed seldom.lua
	seldomLua string
	//go:embed plain.lua
	plainLua string
	//go:embed serve.lua
	serveLua string
	//go:embed create.lua
	createLua string
	//go:embed resize.lua
	resizeLua string
	//go:embed delete.lua
	deleteLua string
	//go:embed usage.lua
	usageLua string
	//go:embed reconcile.lua
	reconcileLua string
	//go:embed inspect.lua
	inspectLua string
	//go:embed holders.lua
	holdersLua string
	//go:embed tend.lua
	tendLua string
	//go:embed scan.lua
	scanLua string
	//go:embed rights.lua
	rightsLua string
)

// Library builds the calls of the scripts, for one layout. It never changes and may be used by many
// goroutines.
type Library struct {
	layout                         *Layout
	types                          []string // of the keys of each script but scan
	serve, create, resize, remove  *Script
	reconcile, tend, inspect, page *Script
	scan, rights                   *Script
}

// NewLibrary returns the scripts for a layout.
func NewLibrary(layout *Layout) *Library {
	return &Library{
		layout:    layout,
		types:     types(),
		serve:     newScript("serve", wordsLua, openLua, plainLua, booksLua, seldomLua, lineLua, serveLua),
		create:    newScript("create", wordsLua, openLua, booksLua, seldomLua, createLua),
		resize:    newScript("resize", wordsLua, openLua, booksLua, seldomLua, usageLua, resizeLua),
		remove:    newScript("delete", wordsLua, openLua, booksLua, seldomLua, usageLua, deleteLua),
		reconcile: newScript("reconcile", wordsLua, openLua, booksLua, seldomLua, reconcileLua),
		tend:      newScript("tend", wordsLua, openLua, booksLua, seldomLua, tendLua),
		inspect:   newScript("inspect", wordsLua, openLua, booksLua, seldomLua, usageLua, inspectLua),
		page:      newScript("holders", wordsLua, holdersLua),
		scan:      newScript("scan", scanLua),
		rights:    newScript("rights", rightsLua),
	}
}

// Scripts returns every script, to be loaded into each Redis that is to run them.
func (l *Library) Scripts() []*Script {
	return []*Script{l.serve, l.create, l.resize, l.remove, l.reconcile, l.tend, l.inspect, l.page, l.scan, l.rights}
}

// Rights builds the call that is answered by an error where the user may not do all that the scripts do. It has no
// keys, so any server takes it.
func (l *Library) Rights() Call {
	return Call{Script: l.rights, Args: []string{l.layout.registry(0)}, Lax: true}
}

// Layout returns the layout.
func (l *Library) Layout() *Layout { return l.layout }

func newScript(name string, parts ...string) *Script {
	source := strings.Join(parts, "\n")
	sum := sha1.Sum([]byte(source))
	return &Script{Name: name, Source: source, SHA: hex.EncodeToString(sum[:])}
}
