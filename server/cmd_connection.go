package server

import (
	"strconv"
	"strings"

	"github.com/semserver/semserver/server/internal/stream"
)

// redisVersion is the version that HELLO and INFO report. Clients use it to detect features.
const redisVersion = "7.4.0"

func connectionCommands() []*command {
	const anyTime = flagNoAuth | flagSubscriberMode | flagNoQueue
	return []*command{
		{name: "auth", usage: "[username] password", flags: flagFast | flagNoAuth | flagNoMulti, handle: handleAuth,
			summary: "Authenticates the connection."},
		{name: "hello", usage: "[protover [AUTH username password] [SETNAME name]]", flags: flagFast | flagNoAuth | flagNoMulti,
			handle: handleHello, summary: "Selects RESP2 or RESP3."},
		{name: "ping", usage: "[message]", flags: flagFast | flagSubscriberMode, handle: handlePing, summary: "Returns PONG or the message."},
		{name: "echo", usage: "message", flags: flagFast, handle: handleEcho, summary: "Returns the message."},
		{name: "quit", flags: flagFast | anyTime, handle: handleQuit, summary: "Closes the connection."},
		{name: "reset", flags: flagFast | anyTime, handle: handleReset, summary: "Resets the connection."},
		{name: "select", usage: "index", flags: flagFast, handle: handleSelect, summary: "Accepts database 0 only."},
		{name: "readonly", flags: flagFast, handle: always(stream.OK), summary: "Has no effect."},
		{name: "readwrite", flags: flagFast, handle: always(stream.OK), summary: "Has no effect."},
		clientCommand(),
		commandCommand(),
	}
}

func handleAuth(c *conn, args []string) (any, error) {
	switch {
	case len(args) > 2:
		return nil, errSyntax
	case len(args) == 2:
		return stream.OK, c.authenticate(args[0], args[1])
	case c.users.Default.AllowsAnonymous():
		return nil, errNoPassword
	}
	return stream.OK, c.authenticate(c.users.Default.Name, args[0])
}

// helloRequest holds the arguments of HELLO.
type helloRequest struct {
	protocol    int
	name        string
	credentials *Credentials // nil without AUTH
}

// parseHello takes the values that the client has omitted from current.
func parseHello(args []string, current *clientInfo) (helloRequest, error) {
	hello := helloRequest{protocol: current.protocol, name: current.name}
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
			hello.credentials = &Credentials{User: options[1], Password: options[2]}
			options = options[3:]
		case option == "SETNAME" && len(options) >= 2:
			hello.name = options[1]
			options = options[2:]
		default:
			return hello, errorf("Syntax error in HELLO option '%s'", truncate(options[0]))
		}
	}
	return hello, checkClientName("Client names", hello.name)
}

// handleHello changes nothing if any part of the command fails.
func handleHello(c *conn, args []string) (any, error) {
	hello, err := parseHello(args, c.info.Load())
	if err != nil {
		return nil, err
	}

	if hello.credentials != nil {
		if err := c.authenticate(hello.credentials.User, hello.credentials.Password); err != nil {
			return nil, err
		}
	}
	if !c.loggedIn() {
		return nil, errHelloNoAuth
	}

	c.updateInfo(func(i *clientInfo) {
		i.protocol = hello.protocol
		i.name = hello.name
	})
	return stream.Map{
		"server", "semserver",
		"version", redisVersion,
		"proto", hello.protocol,
		"id", int64(c.id),
		"mode", c.server.redisMode(),
		"role", "master",
		"modules", stream.Array{},
	}, nil
}

func handlePing(c *conn, args []string) (any, error) {
	switch {
	case len(args) > 1:
		return nil, errWrongArity("ping")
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
	c.discardWaits()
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
