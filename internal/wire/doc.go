// Package wire defines the replies that users see, and gives each of their fields one name.
//
// The Redis protocol, the HTTP API and semctl --json all encode these structs, so a field has the same name in all
// three, and in the event log. The name is the field's JSON tag. The package's tests enforce these rules:
//
//   - A name is in snake_case, and uses the terms of docs/concepts/basics.md.
//   - A duration is in milliseconds, and its name ends in _ms. Only the metrics use seconds, as Prometheus asks.
//   - -1 means "off", "never" or "none".
//   - An option has the matching name: max_lease_ms is MAXLEASE in a command, and --max-lease in semctl.
//
// In RESP, a row of a listing is an array without field names. So the order of the fields in Holder, Waiter and Group
// is part of the protocol. Add new fields at the end.
package wire
