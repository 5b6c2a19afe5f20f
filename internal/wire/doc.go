// Package wire defines the replies that users see, and gives each of their fields one name.
//
// The Redis port, the HTTP API and semctl --json all encode these structs, so a field cannot have two names. The name
// is the field's JSON tag. docs/glossary.md has the rules for choosing one, and the package's tests enforce them.
//
// In RESP, a row of a listing is a plain array. So the order of its fields is part of the protocol, and new ones go
// at the end.
package wire
