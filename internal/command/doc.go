// Package command turns the words of a command into a checked request. It does no I/O, and both ports use it, so they
// have the same syntax, defaults, errors and permissions.
//
//	spec, args, err := table.Lookup(words)
//	err = command.Authorize(user, spec, args)
//	call := command.Call{Spec: spec}
//	err = parser.Parse(&call, args)
//	err = command.AuthorizeCall(user, &call)
//
// A [Spec] has one usage string, such as "key holder [TOKEN token]". The command's arity, options, help text, ACL
// categories and reference documentation are derived from it (usage.go).
//
// To add a command that the backend executes, add its entry to backend.go and its parser to parse.go. Package server has
// the entries of all other commands, with their handlers.
//
// The parser attaches the first template that matches the key to each SEM.ACQUIRE (templates.go). The backend uses it only
// if the request creates the semaphore. The template travels with the request, so the backend needs no configuration.
package command
