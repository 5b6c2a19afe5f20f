package server

import (
	"strconv"
	"strings"

	"github.com/semserver/semserver/internal/command"
	"github.com/semserver/semserver/internal/session"
	"github.com/semserver/semserver/server/internal/stream"
)

// redisVersion is the version that HELLO and INFO report. Clients use it to detect features.
const redisVersion = "7.4.0"

func connectionCommands() []*command.Spec {
	const anyTime = command.NoAuth | command.SubscriberMode | command.NoQueue
	return []*command.Spec{
		{Name: "auth", Usage: "[username] password", Flags: command.Fast | command.NoAuth | command.NoMulti, Handler: handleAuth,
			Summary: "Authenticates the connection."},
		{Name: "hello", Usage: "[protover [AUTH username password] [SETNAME name]]", Flags: command.Fast | command.NoAuth | command.NoMulti,
			Handler: handleHello, Summary: "Selects RESP2 or RESP3."},
		{Name: "ping", Usage: "[message]", Flags: command.Fast | command.SubscriberMode, Handler: handlePing, Summary: "Returns PONG or the message."},
		{Name: "echo", Usage: "message", Flags: command.Fast, Handler: handleEcho, Summary: "Returns the message."},
		{Name: "quit", Flags: command.Fast | anyTime, Handler: handleQuit, Summary: "Closes the connection."},
		{Name: "reset", Flags: command.Fast | anyTime, Handler: handleReset, Summary: "Resets the connection."},
		{Name: "select", Usage: "index", Flags: command.Fast, Handler: handleSelect, Summary: "Accepts database 0 only."},
		{Name: "readonly", Flags: command.Fast, Handler: always(stream.OK), Summary: "Has no effect."},
		{Name: "readwrite", Flags: command.Fast, Handler: always(stream.OK), Summary: "Has no effect."},
		clientCommand(),
		commandCommand(),
	}
}

func handleAuth(c *conn, args []string) (any, error) {
	switch {
	case len(args) > 2:
		return nil, errSyntax
	case len(args) == 2:
		return stream.OK, c.authenticate(session.Credentials{User: args[0], Password: args[1]})
	case c.session.DefaultUser().AllowsAnonymous():
		return nil, errNoPassword
	}
	return stream.OK, c.authenticate(session.Credentials{User: c.session.DefaultUser().Name, Password: args[0]})
}

// helloRequest holds the arguments of HELLO.
type helloRequest struct {
	protocol    int
	name        string
	credentials *session.Credentials // nil without AUTH
}

// parseHello takes the values that the client has omitted from current.
func parseHello(args []string, current helloRequest) (helloRequest, error) {
	hello := current
	if len(args) == 0 {
		return hello, nil
	}

	protocol, err := strconv.Atoi(args[0])
	if err != nil {
		return hello, errorf("Protocol version is not an integer or out of range")
	}
	if protocol != 2 && protocol != 3 {
		return hello, errNoProto
	}
	hello.protocol = protocol

	options := args[1:]
	seen := map[string]bool{}
	for len(options) > 0 {
		option := strings.ToUpper(options[0])
		if seen[option] {
			return hello, errorf("%s is given twice", option)
		}
		seen[option] = true

		switch {
		case option == "AUTH" && len(options) >= 3:
			hello.credentials = &session.Credentials{User: options[1], Password: options[2]}
			options = options[3:]
		case option == "SETNAME" && len(options) >= 2:
			hello.name = options[1]
			options = options[2:]
		default:
			return hello, errorf("Syntax error in HELLO option '%s'", command.Truncate(options[0]))
		}
	}
	return hello, checkClientName("Client names", hello.name)
}

// handleHello changes nothing if any part of the command fails.
func handleHello(c *conn, args []string) (any, error) {
	hello, err := parseHello(args, helloRequest{protocol: c.info.Load().protocol, name: c.session.Identity().Name})
	if err != nil {
		return nil, err
	}

	if hello.credentials != nil {
		if err := c.authenticate(*hello.credentials); err != nil {
			return nil, err
		}
	}
	if !c.session.LoggedIn() {
		return nil, errHelloNoAuth
	}

	c.updateInfo(func(i *clientInfo) { i.protocol = hello.protocol })
	c.session.SetName(hello.name)
	return stream.Map{
		"server", "semserver",
		"version", redisVersion,
		"proto", hello.protocol,
		"id", int64(c.id),
		"mode", "standalone",
		"role", "master",
		"modules", stream.Array{},
	}, nil
}

func handlePing(c *conn, args []string) (any, error) {
	switch {
	case len(args) > 1:
		return nil, command.ArityError("ping")
	case c.inSubscriberMode():
		return stream.Array{"pong", strings.Join(args, "")}, nil
	case len(args) == 1:
		return args[0], nil
	}
	return stream.Status("PONG"), nil
}

func handleEcho(_ *conn, args []string) (any, error) { return args[0], nil }

func handleQuit(c *conn, _ []string) (any, error) {
	c.closing = true
	return stream.OK, nil
}

func handleReset(c *conn, _ []string) (any, error) {
	c.session.DiscardWaits()
	c.reset()
	return stream.Status("RESET"), nil
}

// handleSelect rejects other databases, because a client would expect them to have separate semaphores.
func handleSelect(_ *conn, args []string) (any, error) {
	database, err := strconv.Atoi(args[0])
	if err != nil {
		return nil, errNotInteger
	}
	if database != 0 {
		return nil, errorf("DB index is out of range")
	}
	return stream.OK, nil
}
