package client

import (
	"context"
	"fmt"
	"io"
	"net"
	"testing"
	"testing/synctest"
	"time"

	"github.com/semserver/semserver/internal/resp"
)

// peer is the server's end of a connection. It must be used in a synctest bubble.
type peer struct {
	socket   net.Conn
	commands chan string
}

func pipe(t *testing.T) (*connection, *peer) {
	near, far := net.Pipe()
	c := newConnection(t.Context(), "pipe", resp.NewConn(near), func(any) {})
	p := &peer{socket: far, commands: make(chan string, 10*window)}
	go c.run()
	go func() {
		for in := resp.NewConn(far); ; {
			command, err := in.Receive()
			if err != nil {
				return
			}
			p.commands <- fmt.Sprint(command)
		}
	}()
	return c, p
}

// received returns the commands that have arrived since the previous call.
func (p *peer) received() (commands []string) {
	synctest.Wait()
	for len(p.commands) > 0 {
		commands = append(commands, <-p.commands)
	}
	return commands
}

func (p *peer) reply(text string) {
	io.WriteString(p.socket, text)
	synctest.Wait()
}

func send(c *connection, class class, name string) {
	c.send(&call{args: []any{name}, class: class, onReply: func(any) {}})
}

func TestRenewalOvertakesFloodOfCommands(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, server := pipe(t)
		for range 5 * window {
			send(c, ordinary, "SEM.CANCEL")
		}
		wantEqual(t, "commands in flight", len(server.received()), window)

		send(c, immediate, "SEM.RENEW")
		wantEqual(t, "next command", fmt.Sprint(server.received()), "[[SEM.RENEW]]")
		server.reply(one)
		wantEqual(t, "after a reply", fmt.Sprint(server.received()), "[[SEM.CANCEL]]")
	})
}

func TestEachWriteEndsWithPollWhileThereAreWaits(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, server := pipe(t)
		c.setPolling(true)
		c.setPolling(true)
		wantEqual(t, "idle", fmt.Sprint(server.received()), "[[SEM.POLL 1000]]")
		send(c, ordinary, "SEM.RELEASE")
		wantEqual(t, "with waits", fmt.Sprint(server.received()), "[[SEM.RELEASE] [SEM.POLL 1000]]")
		c.setPolling(false)
		send(c, ordinary, "SEM.RELEASE")
		wantEqual(t, "without waits", fmt.Sprint(server.received()), "[[SEM.RELEASE]]")
	})
}

func TestSilentServerFailsHealthCheck(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		begin := time.Now()
		c, _ := pipe(t)
		<-c.ctx.Done()
		wantErr(t, context.Cause(c.ctx), errSilent)
		wantEqual(t, "elapsed", time.Since(begin), pingInterval+silenceTimeout)
	})
}

func TestSlowServerPassesHealthCheck(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, server := pipe(t)
		for range 10 { // it falls further behind with each ping
			time.Sleep(silenceTimeout - healthTick)
			server.reply("+PONG\r\n")
		}
		wantErr(t, c.ctx.Err(), nil)
	})
}

func TestHealthCheckToleratesOneClusterDown(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, server := pipe(t)
		for _, reply := range []string{down, "+PONG\r\n", down, down} {
			wantErr(t, c.ctx.Err(), nil)
			<-server.commands
			server.reply(reply)
		}
		wantErr(t, context.Cause(c.ctx), &Error{Code: "CLUSTERDOWN"})
	})
}

func TestDelayedCommandSharesTheNextWrite(t *testing.T) {
	f := setup(t)
	c := connect(t, f.addr)
	conn, err := c.failover.connection(t.Context())
	wantErr(t, err, nil)
	var replies []any

	conn.sendWithin(time.Hour, &call{args: []any{"SEM.PAUSE", "s", 60_000}, onReply: func(reply any) { replies = append(replies, reply) }})
	_, err = c.Acquire(t.Context(), "s", Wait(0))

	wantErr(t, err, ErrNoPermit)
	wantEqual(t, "replies to the delayed command", len(replies), 1)
}
