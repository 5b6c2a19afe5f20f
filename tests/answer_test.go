package tests

import (
	"fmt"
	"os"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/semserver/semserver/internal/testutil"
	"github.com/semserver/semserver/tests/internal/resp"
)

func (p *player) expect(c *client, want string) {
	p.Helper()
	if protocol, bytes, raw := strings.Cut(want, " "); raw && (protocol == "2" || protocol == "3") {
		p.expectBytes(c, protocol, bytes)
		return
	}
	if want == "" {
		p.inLine(c)
		if !c.Silent(still) {
			p.fail("got %v, want no answer yet", show(c.Hear()))
		}
		return
	}
	if pattern, ok := strings.CutPrefix(want, "soon "); ok {
		p.expectSoon(c, pattern)
		return
	}
	p.asked[c] = p.asked[c][min(1, len(p.asked[c])):]
	got, err := c.Receive(patience)
	if want == "closed" {
		if err == nil || os.IsTimeout(err) {
			p.fail("got %v, %v, want the connection closed", show(got), err)
		}
		return
	}
	if err != nil {
		p.fail("got %v, want %s", err, want)
	}
	pattern, err := parse(want)
	if err != nil {
		p.fail("%v", err)
	}
	if !p.values.match(pattern, got) {
		p.fail("got %v, want %s", show(got), want)
	}
}

// expectSoon repeats the command that was asked last until its answer is the one that is wanted.
func (p *player) expectSoon(c *client, want string) {
	p.Helper()
	pattern, err := parse(want)
	if err != nil || len(p.asked[c]) != 1 {
		p.fail("got %v and %d commands, want a pattern and one command before it", err, len(p.asked[c]))
	}
	command := p.asked[c][0]
	p.asked[c] = nil
	testutil.Await(p.T, func() error {
		got := c.Hear()
		if p.values.match(pattern, got) {
			return nil
		}
		p.say(c, command)
		return fmt.Errorf("%s: got %v, want %s", p.at, show(got), want)
	})
}

func (p *player) expectBytes(c *client, protocol, quoted string) {
	p.Helper()
	if protocol != strconv.Itoa(p.protocol) {
		return
	}
	want, err := strconv.Unquote(quoted)
	if err != nil {
		p.fail("%s: %v", quoted, err)
	}
	p.asked[c] = p.asked[c][min(1, len(p.asked[c])):]
	got, err := c.Raw(len(want), patience)
	if err != nil || got != want {
		p.fail("got %q, %v, want %q", got, err, want)
	}
}

// inLine waits until the request that keeps a client stands in line: requests of several clients reach
// the line in the order of the transcript.
func (p *player) inLine(c *client) {
	p.Helper()
	if len(p.asked[c]) == 0 || len(p.asked[c][0]) < 4 || p.asked[c][0][2].text != "HOLDER" {
		p.fail("want SEM.ACQUIRE key HOLDER id … before it is not answered")
	}
	key, holder := p.asked[c][0][1].text, p.asked[c][0][3].text
	look := dial(p.T, p.nodes[0])
	defer look.Close()
	testutil.Await(p.T, func() error {
		line := look.Ask("SEM.WAITERS", key)
		if !c.Silent(time.Millisecond) || standsIn(line, holder) {
			return nil // an answer is what expect complains of
		}
		return fmt.Errorf("%s: got the line %v, want %s in it", p.at, show(line), holder)
	})
}

// standsIn reports whether SEM.WAITERS has shown this holder.
func standsIn(line any, holder string) bool {
	page, ok := line.([]any)
	if !ok || len(page) != 2 {
		return false
	}
	waiters, _ := page[1].([]any)
	return slices.ContainsFunc(waiters, func(w any) bool { return w.([]any)[0] == holder })
}

// show writes a reply as transcripts do.
func show(reply any) string {
	switch reply := reply.(type) {
	case nil:
		return "(nil)"
	case resp.Error:
		return "-" + string(reply)
	case string:
		if reply == "" || strings.ContainsAny(reply, " \"[]{}\r\n\\\x00") {
			return strconv.Quote(reply)
		}
		return reply
	case []any:
		return "[" + showAll(reply) + "]"
	case resp.Map:
		return "{" + showAll(reply) + "}"
	}
	return fmt.Sprint(reply)
}

func showAll(replies []any) string {
	all := make([]string, len(replies))
	for i, reply := range replies {
		all[i] = show(reply)
	}
	return strings.Join(all, " ")
}
