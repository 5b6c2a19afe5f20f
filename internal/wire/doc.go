// Package wire defines the replies that users see, and gives each of their fields one name.
//
// The Redis port, the HTTP API and semctl --json all encode these structs, so a field cannot have two names. The name
// is the field's JSON tag. docs/glossary.md has the rules for choosing one, and the package's tests enforce them.
//
// The order of the fields is part of the protocol, because a row of a listing is a plain array in RESP. Add new
// fields at the end.
package wire
