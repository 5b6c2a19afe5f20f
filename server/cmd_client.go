package server

import (
	"cmp"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/semserver/semserver/internal/command"
	"github.com/semserver/semserver/semaphore"
	"github.com/semserver/semserver/server/internal/stream"
)

// maxClientNameBytes limits the names of a client and its library.
const maxClientNameBytes = 256

func clientCommand() *command.Spec {
	const filters = "[ID client-id] [ADDR address] [LADDR address] [USER username] [TYPE type]"
	return &command.Spec{Name: "client", Summary: "Manages connections.", Subcommands: []*command.Spec{
		{Name: "id", Handler: handleClientID, Summary: "Returns the connection's ID."},
		{Name: "getname", Handler: handleClientGetName, Summary: "Returns the connection's name."},
		{Name: "setname", Usage: "name", Handler: handleClientSetName, Summary: "Sets the connection's name, which labels its grants."},
		{Name: "setinfo", Usage: "attribute value", Handler: handleClientSetInfo, Summary: "Sets LIB-NAME or LIB-VER."},
		{Name: "info", Handler: handleClientInfo, Summary: "Describes the connection."},
		{Name: "list", Usage: filters, Flags: command.Admin, Handler: handleClientList, Summary: "Lists the connections to this server."},
		{Name: "kill", Usage: "filter...", Flags: command.Admin, Handler: handleClientKill,
			Summary: "Closes other connections, by address or by the filters of CLIENT LIST."},
		{Name: "unblock", Usage: "client-id [TIMEOUT | ERROR]", Flags: command.Admin, Handler: handleClientUnblock,
			Summary: "Ends a connection's wait with null or with UNBLOCKED."},
		{Name: "no-evict", Usage: "state", Flags: command.Admin, Handler: always(stream.OK), Summary: "Has no effect."},
		{Name: "no-touch", Usage: "state", Handler: always(stream.OK), Summary: "Has no effect."},
		{Name: "tracking", Usage: "state [option...]", Handler: always(stream.OK), Summary: "Has no effect."},
	}}
}

func handleClientID(c *conn, _ []string) (any, error) { return int64(c.id), nil }

func handleClientGetName(c *conn, _ []string) (any, error) {
	if name := c.session.Identity().Name; name != "" {
		return name, nil
	}
	return nil, nil
}

func handleClientSetName(c *conn, args []string) (any, error) {
	if err := checkClientName("Client names", args[0]); err != nil {
		return nil, err
	}
	c.session.SetName(args[0])
	return stream.OK, nil
}

func handleClientSetInfo(c *conn, args []string) (any, error) {
	var change func(*clientInfo)
	switch strings.ToUpper(args[0]) {
	case "LIB-NAME":
		change = func(i *clientInfo) { i.libName = args[1] }
	case "LIB-VER":
		change = func(i *clientInfo) { i.libVersion = args[1] }
	default:
		return nil, errorf("Unrecognized option '%s'", command.Truncate(args[0]))
	}
	if err := checkClientName(args[0], args[1]); err != nil {
		return nil, err
	}
	c.updateInfo(change)
	return stream.OK, nil
}

// checkClientName validates a value for CLIENT LIST, whose fields are separated by spaces.
func checkClientName(what, name string) error {
	if strings.ContainsFunc(name, func(r rune) bool { return r < '!' || r > '~' }) {
		return errorf("%s cannot contain spaces, newlines or special characters.", what)
	}
	if len(name) > maxClientNameBytes {
		return errorf("%s cannot be longer than %d bytes.", what, maxClientNameBytes)
	}
	return nil
}

func handleClientInfo(c *conn, _ []string) (any, error) { return stream.Verbatim(c.describe()), nil }

// describe returns the connection's line in CLIENT LIST. Any goroutine may call it.
func (c *conn) describe() string {
	info := c.info.Load()
	identity := c.session.Identity()
	age := time.Since(c.created)
	idle := max(0, time.Since(c.stream.LastRead()))

	flags := "N" // as in Redis, N means no flags and b means blocked
	if c.session.Blocked() {
		flags = "b"
	}

	lastCommand := ""
	if cmd := c.lastCommand.Load(); cmd != nil {
		lastCommand = cmd.FullName()
	}

	var line strings.Builder
	fmt.Fprintf(&line, "id=%d addr=%s laddr=%s name=%s ", c.id, c.socket.Address(), c.socket.LocalAddress(), identity.Name)
	fmt.Fprintf(&line, "age=%d idle=%d flags=%s ", age/time.Second, idle/time.Second, flags)
	fmt.Fprintf(&line, "db=0 sub=%d psub=0 ssub=0 cmd=%s ", info.subscriptions, lastCommand)
	fmt.Fprintf(&line, "user=%s redir=-1 ", identity.User)
	fmt.Fprintf(&line, "lib-name=%s lib-ver=%s resp=%d\n", info.libName, info.libVersion, info.protocol)
	return line.String()
}

// filterConns returns the connections that match all filters, ordered by ID. A filter is a name and a value.
func (s *Server) filterConns(filters []string) ([]*conn, error) {
	conns := s.allConns()
	for filter := range slices.Chunk(filters, 2) {
		if len(filter) != 2 {
			return nil, errSyntax
		}
		matches, err := connFilter(filter[0], filter[1])
		if err != nil {
			return nil, err
		}
		conns = slices.DeleteFunc(conns, func(c *conn) bool { return !matches(c) })
	}

	slices.SortFunc(conns, func(a, b *conn) int { return cmp.Compare(a.id, b.id) })
	return conns, nil
}

// connFilter returns the test for one filter of CLIENT LIST and CLIENT KILL.
func connFilter(name, value string) (func(*conn) bool, error) {
	switch strings.ToUpper(name) {
	case "ID":
		return func(c *conn) bool { return strconv.FormatUint(c.id, 10) == value }, nil
	case "ADDR":
		return func(c *conn) bool { return c.socket.Address() == value }, nil
	case "LADDR":
		return func(c *conn) bool { return c.socket.LocalAddress() == value }, nil
	case "USER":
		return func(c *conn) bool { return c.session.Identity().User == value }, nil
	case "TYPE":
		return func(c *conn) bool { return strings.EqualFold(c.clientType(), value) }, nil
	}
	return nil, errSyntax
}

// clientType returns the connection's type in Redis's terms. Any goroutine may call it.
func (c *conn) clientType() string {
	if c.info.Load().subscriptions > 0 {
		return "pubsub"
	}
	return "normal"
}

func handleClientList(c *conn, args []string) (any, error) {
	// The reply has a row for each connection and no COUNT, so it runs alone among the listings.
	if err := c.enterListings(maxRowsInProgress); err != nil {
		return nil, err
	}
	defer c.leaveListings()

	conns, err := c.server.filterConns(args)
	if err != nil {
		return nil, err
	}

	var text strings.Builder
	for _, other := range conns {
		text.WriteString(other.describe())
	}
	c.out.Value(stream.Verbatim(text.String()))
	return noReply{}, nil
}

func handleClientKill(c *conn, args []string) (any, error) {
	byAddress := len(args) == 1 // Redis's older syntax, which has different replies
	if byAddress {
		args = []string{"ADDR", args[0]}
	}
	conns, err := c.server.filterConns(args)
	if err != nil {
		return nil, err
	}

	conns = slices.DeleteFunc(conns, func(other *conn) bool { return other == c })
	for _, other := range conns {
		other.socket.Abort()
	}

	if !byAddress {
		return len(conns), nil
	}
	if len(conns) == 0 {
		return nil, errorf("No such client")
	}
	return stream.OK, nil
}

func handleClientUnblock(c *conn, args []string) (any, error) {
	id, err := strconv.ParseInt(args[0], 10, 64)
	if err != nil {
		return nil, errNotInteger
	}

	var reason error
	switch strings.ToUpper(strings.Join(args[1:], " ")) {
	case "", "TIMEOUT":
	case "ERROR":
		reason = semaphore.ErrUnblocked
	default:
		return nil, errorf("CLIENT UNBLOCK reason should be TIMEOUT or ERROR")
	}

	other := c.server.connByID(uint64(id))
	if other == nil {
		return false, nil
	}
	return other.session.Unblock(reason), nil
}
