package server

import (
	"cmp"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/semserver/semserver/semaphore"
)

// maxClientNameBytes limits the names of a client and its library.
const maxClientNameBytes = 256

func clientCommand() *command {
	const filters = "[ID client-id] [ADDR address] [LADDR address] [USER username] [TYPE type]"
	return &command{name: "client", summary: "Manages connections.", subcommands: []*command{
		{name: "id", handle: handleClientID, summary: "Returns the connection's ID."},
		{name: "getname", handle: handleClientGetName, summary: "Returns the connection's name."},
		{name: "setname", usage: "name", handle: handleClientSetName, summary: "Sets the connection's name, which labels its grants."},
		{name: "setinfo", usage: "attribute value", handle: handleClientSetInfo, summary: "Sets LIB-NAME or LIB-VER."},
		{name: "info", handle: handleClientInfo, summary: "Describes the connection."},
		{name: "list", usage: filters, flags: flagAdmin, handle: handleClientList, summary: "Lists the connections to this server."},
		{name: "kill", usage: "filter...", flags: flagAdmin, handle: handleClientKill,
			summary: "Closes other connections, by address or by the filters of CLIENT LIST."},
		{name: "unblock", usage: "client-id [TIMEOUT | ERROR]", flags: flagAdmin, handle: handleClientUnblock,
			summary: "Ends a connection's wait with null or with UNBLOCKED."},
		{name: "no-evict", usage: "state", flags: flagAdmin, handle: always(statusOK), summary: "Has no effect."},
		{name: "no-touch", usage: "state", handle: always(statusOK), summary: "Has no effect."},
		{name: "tracking", usage: "state [option...]", handle: always(statusOK), summary: "Has no effect."},
	}}
}

func handleClientID(c *conn, _ []string) (any, error) { return int64(c.id), nil }

func handleClientGetName(c *conn, _ []string) (any, error) {
	if name := c.info.Load().name; name != "" {
		return name, nil
	}
	return nil, nil
}

func handleClientSetName(c *conn, args []string) (any, error) {
	if err := checkClientName("Client names", args[0]); err != nil {
		return nil, err
	}
	c.updateInfo(func(i *clientInfo) { i.name = args[0] })
	return statusOK, nil
}

func handleClientSetInfo(c *conn, args []string) (any, error) {
	var change func(*clientInfo)
	switch strings.ToUpper(args[0]) {
	case "LIB-NAME":
		change = func(i *clientInfo) { i.libName = args[1] }
	case "LIB-VER":
		change = func(i *clientInfo) { i.libVersion = args[1] }
	default:
		return nil, errorf("Unrecognized option '%s'", truncate(args[0]))
	}
	if err := checkClientName(args[0], args[1]); err != nil {
		return nil, err
	}
	c.updateInfo(change)
	return statusOK, nil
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

func handleClientInfo(c *conn, _ []string) (any, error) { return verbatim(c.describe()), nil }

// describe returns the connection's line in CLIENT LIST. Any goroutine may call it.
func (c *conn) describe() string {
	info, flags, lastCommand := c.info.Load(), "N", ""
	if c.blocked.Load() != nil {
		flags = "b"
	}
	if cmd := c.lastCommand.Load(); cmd != nil {
		lastCommand = cmd.fullName
	}
	age, idle := time.Since(c.created), max(0, time.Since(time.UnixMilli(c.lastRead.Load())))
	return fmt.Sprintf("id=%d addr=%s laddr=%s name=%s age=%d idle=%d flags=%s db=0 sub=%d psub=0 ssub=0 cmd=%s "+
		"user=%s redir=-1 lib-name=%s lib-ver=%s resp=%d\n",
		c.id, c.remoteAddr, c.localAddr, info.name, age/time.Second, idle/time.Second, flags, info.subscriptions, lastCommand,
		info.login.user, info.libName, info.libVersion, info.protocol)
}

// filterConns returns the connections that match all filters, ordered by ID. A filter is a name and a value.
func (s *Server) filterConns(filters []string) ([]*conn, error) {
	fields := map[string]func(*conn) string{
		"ID":    func(c *conn) string { return strconv.FormatUint(c.id, 10) },
		"ADDR":  func(c *conn) string { return c.remoteAddr },
		"LADDR": func(c *conn) string { return c.localAddr },
		"USER":  func(c *conn) string { return c.info.Load().login.user },
		"TYPE": func(c *conn) string {
			if c.info.Load().subscriptions > 0 {
				return "pubsub"
			}
			return "normal"
		},
	}
	conns := s.allConns()
	for filter := range slices.Chunk(filters, 2) {
		name := strings.ToUpper(filter[0])
		if fields[name] == nil || len(filter) != 2 {
			return nil, errSyntax
		}
		if name == "TYPE" {
			filter[1] = strings.ToLower(filter[1])
		}
		conns = slices.DeleteFunc(conns, func(c *conn) bool { return fields[name](c) != filter[1] })
	}
	slices.SortFunc(conns, func(a, b *conn) int { return cmp.Compare(a.id, b.id) })
	return conns, nil
}

func handleClientList(c *conn, args []string) (any, error) {
	conns, err := c.server.filterConns(args)
	var text strings.Builder
	for _, other := range conns {
		text.WriteString(other.describe())
	}
	return verbatim(text.String()), err
}

func handleClientKill(c *conn, args []string) (any, error) {
	byAddress := len(args) == 1 // Redis's older syntax, which has different replies
	if byAddress {
		args = []string{"ADDR", args[0]}
	}
	conns, err := c.server.filterConns(args)
	conns = slices.DeleteFunc(conns, func(other *conn) bool { return other == c })
	for _, other := range conns {
		other.abort()
	}
	switch {
	case !byAddress:
		return len(conns), err
	case len(conns) == 0:
		return nil, errorf("No such client")
	}
	return statusOK, nil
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
	return other != nil && other.unblock(reason), nil
}
