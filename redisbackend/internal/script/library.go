package script

import (
	"crypto/sha256"
	"embed"
	"fmt"
	"strings"

	"github.com/semserver/semserver/semaphore"
)

// Limits of Redis mode, where every permit is an element of a List or ZSET.
const (
	MaxCapacity = 100_000
	MaxPermits  = 1000 // of one grant
)

//go:embed *.lua
var sources embed.FS

// files lists the Lua files in the order in which they are concatenated. Each uses only those before it.
const files = "prelude state slots holders grants rebuild outbox queue admin acquire inspect reconcile main acl"

// Library is the Redis function library. It is immutable.
type Library struct {
	// Name contains a hash of the code, so that different versions of semserver can share a Redis.
	Name string
	// Source is the argument of FUNCTION LOAD.
	Source string
}

// NewLibrary assembles the library.
func NewLibrary() *Library {
	code := fmt.Appendf(nil, "local MAX_CAPACITY, MAX_PERMITS, PARK_TIME = %d, %d, %d\n",
		MaxCapacity, MaxPermits, semaphore.HangUpGrace.Milliseconds())
	for file := range strings.FieldsSeq(files) {
		text, err := sources.ReadFile(file + ".lua")
		if err != nil {
			panic(err) // the files are embedded
		}
		code = append(code, text...)
	}
	name := fmt.Sprintf("semserver_%.6x", sha256.Sum256(code))
	return &Library{Name: name, Source: fmt.Sprintf("#!lua name=%s\nlocal LIBRARY = %[1]q\n%s", name, code)}
}

// CheckACL returns a command that fails with NOPERM if the user lacks a permission that the library needs.
func (l *Library) CheckACL(layout *Layout) []any {
	return []any{"FCALL", l.Name + "_check_acl", 0, layout.Permits("example")}
}
