package server

import (
	"bufio"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"testing"

	"github.com/semserver/semserver/tests/redisd"
)

// TestSurfaceIsThatOfRedis plays the dialogues in testdata/redis with a real Redis and with this server, in both
// versions of the protocol, and compares what the two answer. A line begins with what is compared:
//
//	> words    the replies are the same, byte for byte
//	~ words    they have the same shape: kinds, lengths of arrays and maps; what they say differs by nature
//	! words    they differ, for the reason given in the comment above; should they ever agree, that is an error as well
//
// A digit before the mark is how many replies there are, if not one; a letter before that is the connection, if
// not a. $b stands for the id of connection b, @b for its address. A line "b." says that both servers have closed b. In
// the files whose names begin with "password", both ask for one, which is sesame; in those that begin with "acl", both have
// the users of testdata/users.acl.
func TestSurfaceIsThatOfRedis(t *testing.T) {
	text, err := os.ReadFile("testdata/users.acl")
	if err != nil {
		t.Fatal(err)
	}
	users, withUsers := people(t, string(text)) // a copy: Redis writes to it
	open, closed, peopled := redisd.Run(t), redisd.Run(t, "--requirepass", "sesame"), redisd.Run(t, "--aclfile", users)
	files, err := filepath.Glob("testdata/redis/*.txt")
	if err != nil || len(files) == 0 {
		t.Fatalf("no dialogues: %v", err)
	}
	for _, f := range files {
		name := strings.TrimSuffix(filepath.Base(f), ".txt")
		for _, proto := range []string{"2", "3"} {
			t.Run(name+"/RESP"+proto, func(t *testing.T) {
				redis, ours, greeting := open.Addr, start(t), "HELLO "+proto
				switch {
				case strings.HasPrefix(name, "password"):
					redis, ours, greeting = closed.Addr, start(t, secret), ""
				case strings.HasPrefix(name, "acl"):
					redis, ours = peopled.Addr, start(t, withUsers)
				}
				audit(t, f, greeting, &audience{t: t, addr: redis}, &audience{t: t, addr: ours.addr})
			})
		}
	}
}

// audience is the connections to one of the two servers.
type audience struct {
	t    *testing.T
	addr string
	all  map[string]*client
	ids  map[string]string
}

// connection returns one by its letter, after it has greeted.
func (a *audience) connection(name, greeting string) *client {
	a.t.Helper()
	if c := a.all[name]; c != nil {
		return c
	}
	n, err := net.Dial("tcp", a.addr)
	if err != nil {
		a.t.Fatal(err)
	}
	if a.all == nil {
		a.all, a.ids = map[string]*client{}, map[string]string{}
	}
	c := newClient(a.t, n)
	a.all[name] = c
	if greeting != "" {
		c.do(greeting)
		a.ids[name] = strings.Trim(c.do("CLIENT ID"), ":\r\n")
	}
	return c
}

// ended checks that the server has closed a connection, and forgets it.
func (a *audience) ended(name string) {
	a.t.Helper()
	if said := a.all[name].ended(); said != "" {
		a.t.Errorf("%s said %q at the end, want nothing", a.addr, said)
	}
	delete(a.all, name)
	delete(a.ids, name)
}

// ask sends a command and returns its replies.
func (a *audience) ask(name, greeting string, words []string, replies int) string {
	a.t.Helper()
	c := a.connection(name, greeting)
	for i, w := range words {
		for other, id := range a.ids {
			w = strings.ReplaceAll(w, "$"+other, id)
			w = strings.ReplaceAll(w, "@"+other, a.all[other].LocalAddr().String())
		}
		words[i] = w
	}
	c.raw(encode(words))
	said := ""
	for range replies {
		reply, err := readReply(c.r)
		if said += reply; err != nil {
			a.t.Fatalf("%s: %q: got %q and %v, want %d replies", a.addr, words, said, err, replies)
		}
	}
	return said
}

// line is one line of a dialogue.
type line struct {
	connection string
	replies    int
	mark       byte
	words      []string
}

func parseLine(text string) (line, bool) {
	l := line{connection: "a", replies: 1}
	head, rest, _ := strings.Cut(text, " ")
	if head == "" || head[0] == '#' {
		return l, false
	}
	if head[0] >= 'a' && head[0] <= 'z' {
		l.connection, head = head[:1], head[1:]
	}
	l.mark = head[len(head)-1]
	if digits := head[:len(head)-1]; digits != "" {
		l.replies, _ = strconv.Atoi(digits)
	}
	words, ok := splitWords([]byte(rest), maxArgs)
	for _, w := range words {
		l.words = append(l.words, string(w))
	}
	return l, ok
}

func audit(t *testing.T, path, greeting string, redis, ours *audience) {
	file, err := os.Open(path)
	if err != nil {
		t.Fatal(err)
	}
	defer file.Close()
	scanner := bufio.NewScanner(file)
	for n := 1; scanner.Scan(); n++ {
		l, ok := parseLine(scanner.Text())
		if !ok {
			continue
		}
		where := fmt.Sprintf("%s:%d: %s", path, n, scanner.Text())
		if l.mark == '.' {
			redis.ended(l.connection)
			ours.ended(l.connection)
			continue
		}
		want := redis.ask(l.connection, greeting, append([]string(nil), l.words...), l.replies)
		got := ours.ask(l.connection, greeting, append([]string(nil), l.words...), l.replies)
		compare(t, where, l.mark, got, want)
	}
}

func compare(t *testing.T, where string, mark byte, got, want string) {
	t.Helper()
	switch {
	case mark == '>' && got != want:
		t.Errorf("%s\ngot  %q\nwant %q", where, got, want)
	case mark == '~' && shape(got) != shape(want):
		t.Errorf("%s\ngot  %s of %q\nwant %s of %q", where, shape(got), got, shape(want), want)
	case mark == '!' && got == want:
		t.Errorf("%s\nboth answer %q, want the difference that the dialogue declares", where, got)
	}
}

// shape is what a program sees of replies before it looks at what they say.
func shape(replies string) string {
	var b strings.Builder
	for r := bufio.NewReader(strings.NewReader(replies)); ; {
		head, err := r.ReadString('\n')
		if err != nil {
			return b.String()
		}
		b.WriteByte(head[0])
		n, err := strconv.Atoi(strings.TrimSpace(head[1:]))
		switch head[0] {
		case '*', '%', '~', '>':
			b.WriteString(strings.TrimSpace(head[1:]))
		case '$', '=':
			if err == nil && n >= 0 {
				_, _ = r.Discard(n + 2)
			} else {
				b.WriteString("-1")
			}
		case '-':
			b.WriteString(strings.Fields(head[1:])[0])
		}
		b.WriteByte(' ')
	}
}
