// Package admin has the commands for operating a deployment, which semctl needs and an application does not: the nodes of a
// cluster, backups, repairs and dry runs.
//
// They all run in [client.Client.WithConn], which finds a server and retries. So they return the errors of package client.
package admin

import (
	"context"
	"errors"
	"fmt"
	"net"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/semserver/semserver/client"
	"github.com/semserver/semserver/internal/resp"
	"github.com/semserver/semserver/internal/wire"
	"github.com/semserver/semserver/semaphore"
)

// Nodes lists the members of the cluster, sorted by label. It works without a leader.
func Nodes(ctx context.Context, c *client.Client) ([]wire.Node, error) {
	rows, err := query[[]any](ctx, c, client.ConnOptions{Repeat: true, WithoutLeader: true}, "SEM.NODE", "LIST")
	if err != nil {
		return nil, err
	}

	nodes := make([]wire.Node, len(rows))
	for i, row := range rows {
		pairs, ok := row.([]any)
		if !ok || len(pairs)%2 != 0 {
			return nil, unexpectedReply(row)
		}
		nodes[i] = decodeNode(pairs)
	}
	return nodes, nil
}

// decodeNode reads alternating names and values.
func decodeNode(pairs []any) wire.Node {
	texts := map[string]string{}
	numbers := map[string]int64{}
	for pair := range slices.Chunk(pairs, 2) {
		name := fmt.Sprint(pair[0])
		switch value := pair[1].(type) {
		case string, resp.Simple:
			texts[name] = fmt.Sprint(value)
		case int64:
			numbers[name] = value
		}
	}

	node := wire.Node{
		ID:        texts["id"],
		Label:     texts["label"],
		Address:   texts["address"],
		Role:      texts["role"],
		Voter:     numbers["voter"] == 1,
		Self:      numbers["self"] == 1,
		Applied:   numbers["applied_index"],
		Reachable: numbers["reachable"] == 1,
		Version:   texts["version"],
	}
	if uptime, known := numbers["uptime_ms"]; known {
		node.UptimeMS = &uptime
	}
	if lag, known := numbers["lag"]; known {
		node.Lag = &lag
	}
	return node
}

// AddNode adds the empty node at a peer address to the cluster, and returns its ID.
// It is not repeated after a lost reply.
func AddNode(ctx context.Context, c *client.Client, peerAddr string) (string, error) {
	return query[string](ctx, c, client.ConnOptions{WithoutLeader: true}, "SEM.NODE", "ADD", peerAddr)
}

// RemoveNode removes the node with the given ID or label, and reports whether it was a member.
// It is not repeated after a lost reply.
func RemoveNode(ctx context.Context, c *client.Client, node string) (bool, error) {
	removed, err := query[int64](ctx, c, client.ConnOptions{WithoutLeader: true}, "SEM.NODE", "REMOVE", node)
	return removed == 1, err
}

// TransferLeadership makes the node with the given ID or label the leader. If node is empty, the
// cluster picks one. It is not repeated after a lost reply.
func TransferLeadership(ctx context.Context, c *client.Client, node string) error {
	args := []any{"SEM.NODE", "TRANSFER"}
	if node != "" {
		args = append(args, node)
	}
	_, err := query[string](ctx, c, client.ConnOptions{WithoutLeader: true}, args...)
	return err
}

// Reconcile restores permits that are missing from Redis, and returns their number. If capacity is not nil, it also
// adopts a semaphore that was created directly in Redis. It is not repeated after a lost reply, because the second attempt
// would report that nothing was missing.
func Reconcile(ctx context.Context, c *client.Client, name string, capacity *int64) (int64, error) {
	args := []any{"SEM.RECONCILE", name}
	if capacity != nil {
		args = append(args, "CAPACITY", *capacity)
	}
	return query[int64](ctx, c, client.ConnOptions{}, args...)
}

// DefaultIdle returns the idle time of a semaphore that an acquire creates. If the user may not run INFO, it returns the
// built-in one, which only tests change.
func DefaultIdle(ctx context.Context, c *client.Client) (time.Duration, error) {
	var fields map[string]string
	err := c.WithConn(ctx, client.ConnOptions{Repeat: true}, func(conn net.Conn) (err error) {
		fields, err = readInfo(resp.NewConn(conn), "semaphores")
		return err
	})
	if err != nil {
		return 0, err
	}

	text, known := fields["default_idle_ms"]
	if !known {
		return semaphore.DefaultLimits().DefaultIdle, nil
	}
	millis, err := strconv.ParseInt(text, 10, 64)
	if err != nil {
		return 0, unexpectedReply(text)
	}
	return time.Duration(millis) * time.Millisecond, nil
}

// readInfo returns the fields of one section of INFO, or none if the user may not run that command.
func readInfo(socket *resp.Conn, section string) (map[string]string, error) {
	reply, err := do(socket, "INFO", section)
	if errors.Is(err, &client.Error{Code: "NOPERM"}) {
		return nil, nil
	}
	if err != nil {
		return nil, err
	}

	text, _ := reply.(string)
	fields := map[string]string{}
	for line := range strings.Lines(text) {
		if name, value, ok := strings.Cut(strings.TrimSpace(line), ":"); ok {
			fields[name] = value
		}
	}
	return fields, nil
}

// query runs one command whose reply is a T.
func query[T any](ctx context.Context, c *client.Client, options client.ConnOptions, args ...any) (T, error) {
	var reply any
	err := c.WithConn(ctx, options, func(conn net.Conn) (err error) {
		reply, err = do(resp.NewConn(conn), args...)
		return err
	})

	value, ok := reply.(T)
	if err == nil && !ok {
		return value, unexpectedReply(reply)
	}
	return value, err
}

// do sends a command. It returns a status as a string, and an error reply as an error.
func do(socket *resp.Conn, args ...any) (any, error) {
	reply, err := socket.Do(args...)
	switch reply := reply.(type) {
	case resp.Error:
		return nil, replyError(reply)
	case resp.Simple:
		return string(reply), nil
	default:
		return reply, err
	}
}

func replyError(reply resp.Error) error {
	code, message, _ := strings.Cut(string(reply), " ")
	return &client.Error{Code: code, Message: message}
}

func unexpectedReply(reply any) error {
	return fmt.Errorf("unexpected reply from the server: %.200q", fmt.Sprint(reply))
}
