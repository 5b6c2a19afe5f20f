//go:build sdk

package sdk

import (
	"crypto/sha256"
	"crypto/tls"
	"fmt"
	"io"
	"net"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/semserver/semserver/client"
	"github.com/semserver/semserver/internal/testutil"
	"github.com/semserver/semserver/tests/redisd"
)

// secured describes a node that requires TLS and a login. It also returns the client option that trusts the node.
func secured(t *testing.T) (config servers, ca string) {
	files := testutil.NewAuthority(t).Issue(t, "127.0.0.1")
	acl := filepath.Join(t.TempDir(), "users.acl")
	users := fmt.Sprintf(`user default off
user admin on #%[1]x ~* +@all
user app on #%[1]x ~s +sem.acquire +sem.renew +sem.release +sem.cancel
`, sha256.Sum256([]byte("hunter@2")))
	if err := os.WriteFile(acl, []byte(users), 0o600); err != nil {
		t.Fatal(err)
	}
	return servers{
		modes: "one",
		flags: []string{"--tls-cert", files.Certificate, "--tls-key", files.Key, "--acl-file", acl},
		admin: client.Config{Username: "admin", Password: "hunter@2", TLS: &tls.Config{InsecureSkipVerify: true}},
	}, "ca=" + files.Authority
}

func TestTLSAndMinimalUser(t *testing.T) {
	config, ca := secured(t)
	run(t, config, func(f *fixture) {
		f.setCapacity("s", 1)
		c := f.client("addrs=rediss://app:hunter%402@"+f.addrs[0], ca)
		holder, waiter := c.hold("s", "lease=9000"), f.enqueue(c, "s")
		f.awaitRenewal("s")
		holder.finish()
		waiter.wantPermit().finish()
		c.start("other", "failopen=1").want("ServerError:NOPERM")
	})
}

func TestMisconfigurationNeverFailsOpen(t *testing.T) {
	config, ca := secured(t)
	runAlone(t, config, func(f *fixture) {
		f.setCapacity("s", 1)
		_, port, _ := strings.Cut(f.addrs[0], ":")
		for _, c := range []struct{ options, want string }{
			{ca + " addrs=rediss://app:hunter3@127.0.0.1", "WRONGPASS"},
			{ca + " addrs=rediss://127.0.0.1", "NOAUTH"},
			{ca + " addrs=rediss://app:hunter%402@localhost", "certificate"},
			{"addrs=rediss://app:hunter%402@127.0.0.1", "certificate"},
			{"addrs=redis://app:hunter%402@127.0.0.1", "TLS"},
		} {
			t := f.client(strings.Fields(c.options+":"+port)...).start("s", "failopen=1")
			t.await("ended", t.ended)
			if got := t.result + " " + t.message; t.result == "Unavailable" || !strings.Contains(got, c.want) || strings.Contains(got, "hunter") {
				f.Errorf("%s: got %s, want an error with %q and without the password", c.options, got, c.want)
			}
		}
	})
}

func TestExpiredCertificateNeverFailsOpen(t *testing.T) {
	files := testutil.NewAuthority(t).IssueAs(t, t.TempDir(), testutil.Expired, "127.0.0.1")
	config := servers{
		modes: "one",
		flags: []string{"--tls-cert", files.Certificate, "--tls-key", files.Key},
		admin: client.Config{TLS: &tls.Config{InsecureSkipVerify: true}},
	}
	runAlone(t, config, func(f *fixture) {
		t := f.client("addrs=rediss://"+f.addrs[0], "ca="+files.Authority).start("s", "capacity=1", "failopen=1")
		t.await("ended", t.ended)
		if t.result == "Unavailable" || !strings.Contains(t.message, "certificate") {
			f.Errorf("got %s %s, want an error about the certificate", t.result, t.message)
		}
	})
}

// A real server denies only remote clients, so a listener sends its reply.
func TestProtectedModeNeverFailsOpen(t *testing.T) {
	runAlone(t, oneNode, func(f *fixture) {
		f.client("addrs="+f.impostor("-DENIED protected mode")).start("s", "failopen=1").want("ServerError:DENIED")
	})
}

func TestWrongPortNeverFailsOpen(t *testing.T) {
	runAlone(t, oneNode, func(f *fixture) {
		for _, addr := range []string{f.impostor("HTTP/1.1 400 Bad Request"), redisd.Run(f).Addr} {
			t := f.client("addrs="+addr, "retry=1000").start("s", "failopen=1")
			t.await("ended", t.ended)
			if t.result == "Unavailable" || !strings.Contains(t.message, "semserver's protocol") {
				f.Errorf("got %s %s, want an error about the protocol", t.result, t.message)
			}
		}
	})
}

// impostor returns the address of a listener that sends one line to each client.
func (f *fixture) impostor(line string) string {
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	f.must(err)
	var wg sync.WaitGroup
	f.Cleanup(func() {
		listener.Close()
		wg.Wait()
	})
	wg.Go(func() {
		for {
			conn, err := listener.Accept()
			if err != nil {
				return
			}
			wg.Go(func() { greet(conn.(*net.TCPConn), line) })
		}
	})
	return listener.Addr().String()
}

// greet replies without waiting for a request. It then drains the connection, because a reset could discard the reply.
func greet(conn *net.TCPConn, line string) {
	defer conn.Close()
	_ = conn.SetDeadline(time.Now().Add(time.Second))
	_, _ = io.WriteString(conn, line+"\r\n")
	_ = conn.CloseWrite()
	_, _ = io.Copy(io.Discard, conn)
}
