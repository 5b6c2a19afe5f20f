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

	"github.com/semserver/semserver/internal/testing/redisd"
	"github.com/semserver/semserver/internal/testing/resptest"
	"github.com/semserver/semserver/internal/testing/testutil"
)

// Every password in these tests, right or wrong, contains the secret. No library may ever print it.
const (
	secret          = "hunter"
	password        = secret + "@2"
	encodedPassword = secret + "%402"
	wrongPassword   = secret + "3"
)

// wantNoSecret checks the error of a task that has ended, and everything that its driver has logged.
func (t *task) wantNoSecret() {
	t.Helper()
	if strings.Contains(t.message, secret) {
		t.Errorf("%s: the error shows the password: %s", t.command, t.message)
	}
	if t.driver.stderr.Count(secret) > 0 {
		t.Errorf("%s: the log shows a password", t.command)
	}
}

// wantMisconfigured checks that a request with fail_open ends with an error that is not an outage, and names the cause.
func wantMisconfigured(c *sdkClient, cause string) {
	c.t.Helper()
	t := c.start("s", "capacity=1", "failopen=1").wantRejected()
	if got := t.result + " " + t.message; t.result == "Unavailable" || !strings.Contains(got, cause) {
		t.Errorf("got %s, want an error with %q that is not Unavailable", got, cause)
	}
	t.wantNoSecret()
}

// writeFile writes a file that lasts until the test ends, and returns its path.
func writeFile(t *testing.T, content string) string {
	path := filepath.Join(t.TempDir(), "file")
	if err := os.WriteFile(path, []byte(content), 0o600); err != nil {
		t.Fatal(err)
	}
	return path
}

// withLogin returns the setup with servers that require a login. The user "app" has only the documented permissions,
// and "resizer" may change a semaphore but not read it.
func (s setup) withLogin(t *testing.T) setup {
	users := fmt.Sprintf(`user default off
user admin on #%[1]x ~* +@all
user app on #%[1]x ~s +sem.acquire +sem.renew +sem.release +sem.cancel
user resizer on #%[1]x ~s +sem.resize
`, sha256.Sum256([]byte(password)))
	s.acl = true
	return s.with("--acl-file", writeFile(t, users))
}

// withTLS returns the setup with servers that require TLS.
func (s setup) withTLS(files testutil.CertFiles) setup {
	s.tls = true
	return s.with("--tls-cert", files.Certificate, "--tls-key", files.Key)
}

func TestTLSAndMinimalUser(t *testing.T) {
	files := testutil.NewAuthority(t).Issue(t, "127.0.0.1")
	run(t, commonModes.withLogin(t).withTLS(files), func(f *fixture) {
		f.setCapacity("s", 1)
		c := f.client("addrs=rediss://app:"+encodedPassword+"@"+f.addrs[0], "ca="+files.Authority)
		holder := c.hold("s", "lease=9000")
		waiter := f.enqueue(c, "s")
		f.awaitRenewal("s")
		holder.finish()
		waiter.wantPermit().finish()
		c.start("other", "failopen=1").want("ServerError:NOPERM")
	})
}

func TestResizeByUserWhoMayNotReadRevision(t *testing.T) {
	run(t, setup{modes: "one"}.withLogin(t), func(f *fixture) {
		f.setCapacity("s", 1)
		c := f.client("user=resizer", "password="+password)
		c.do("info", "name=s").want("ServerError:NOPERM")
		f.wantFields(c.call("resize", "s", "capacity=2"), "capacity=2")
		c.do("pause", "name=s", "for=0").want("ServerError:NOPERM")
	})
}

// A proxy that routes by the server name (SNI) rejects a client that sends none.
func TestTLSServerName(t *testing.T) {
	files := testutil.NewAuthority(t).Issue(t, "localhost")
	run(t, commonModes, func(f *fixture) {
		certificate, err := tls.LoadX509KeyPair(files.Certificate, files.Key)
		f.must(err)
		config := &tls.Config{GetCertificate: func(hello *tls.ClientHelloInfo) (*tls.Certificate, error) {
			if hello.ServerName != "localhost" {
				return nil, fmt.Errorf("unknown server name %q", hello.ServerName)
			}
			return &certificate, nil
		}}
		router := f.serve(tls.NewListener(f.listen("tcp", "127.0.0.1:0"), config), f.addrs[0])

		f.client("addrs=rediss://localhost:"+port(router.Addr), "ca="+files.Authority).hold("s", "capacity=1").finish()
	})
}

// A final dot makes the resolver skip its search list. A server rejects a TLS server name that has one.
func TestTLSNameWithFinalDot(t *testing.T) {
	files := testutil.NewAuthority(t).Issue(t, "sem.test")
	hosts := writeFile(t, "127.0.0.1 localhost sem.test.\n")
	runAlone(t, setup{modes: "one"}.withTLS(files), func(f *fixture) {
		relay := f.serve(f.listen("tcp", "127.0.0.1:0"), f.addrs[0])
		d := f.startProcess(withHosts(hosts, f.driver.command...))
		c := d.newClient(f.T, "addrs=rediss://sem.test.:"+port(relay.Addr), "ca="+files.Authority, "retry=60000")
		c.hold("s", "capacity=1").finish()
	})
}

func TestCAFileIsReadForEachConnection(t *testing.T) {
	run(t, setup{modes: "one"}, func(f *fixture) {
		serveTLS := func(files testutil.CertFiles) string {
			certificate, err := tls.LoadX509KeyPair(files.Certificate, files.Key)
			f.must(err)
			config := &tls.Config{Certificates: []tls.Certificate{certificate}}
			return f.serve(tls.NewListener(f.listen("tcp", "127.0.0.1:0"), config), f.addrs[0]).Addr
		}
		nextCA := testutil.NewAuthority(f.T)
		old := testutil.NewAuthority(f.T).Issue(f.T, "127.0.0.1")
		next := nextCA.Issue(f.T, "127.0.0.1")

		// In the end, each client meets a server that it must reject: one of the old CA, or one with another name.
		for _, impostor := range []testutil.CertFiles{old, nextCA.Issue(f.T, "other.example")} {
			file := filepath.Join(f.TempDir(), "ca.pem")
			f.must(os.Symlink(old.Authority, file))
			network := f.serve(f.listen("tcp", "127.0.0.1:0"), serveTLS(old))
			c := f.client("addrs=rediss://"+network.Addr, "ca="+file)
			c.hold("s", "capacity=1").finish()

			f.must(os.Remove(file))
			f.must(os.Symlink(next.Authority, file))
			network.SetTargets(serveTLS(next))
			network.Break()
			c.hold("s").finish()

			network.SetTargets(serveTLS(impostor))
			network.Break()
			wantMisconfigured(c, "certificate")
		}
	})
}

func TestLoginFromConstructor(t *testing.T) {
	run(t, commonModes.withLogin(t), func(f *fixture) {
		f.setCapacity("s", 1)
		for _, options := range [][]string{
			{"user=app", "password=" + password},
			{"user=app", "passwordfile=" + writeFile(f.T, password+"\nonly the first line counts\n")},
			{"user=nobody", "password=" + wrongPassword, "addrs=redis://app:" + encodedPassword + "@" + f.addrs[0]},
		} {
			f.client(options...).hold("s").finish()
		}
		f.driver.do(f.T, "client", "user=app", "passwordfile="+filepath.Join(f.TempDir(), "missing")).want("Invalid")

		mistaken := f.driver.do(f.T, "client", "user=app", "passwordfile="+password)
		mistaken.want("Invalid")
		mistaken.wantNoSecret()
	})
}

func TestLoginFromEnvironment(t *testing.T) {
	runAlone(t, setup{modes: "one"}.withLogin(t), func(f *fixture) {
		f.setCapacity("s", 1)
		variable := "SEMSERVER_PASSWORD=" + password
		file := "SEMSERVER_PASSWORD_FILE=" + writeFile(f.T, password+"\n")

		// An empty variable counts as unset.
		f.ownProcess("SEMSERVER_USER=app", file, "SEMSERVER_PASSWORD=").newClient(f.T).hold("s").finish()
		d := f.ownProcess("SEMSERVER_USER=app", variable, "SEMSERVER_PASSWORD_FILE=")
		d.newClient(f.T).hold("s").finish()

		// A pipe can be read only once.
		pipe := testutil.Pipe(f.T, password+"\n")
		f.ownProcess("SEMSERVER_USER=app", "SEMSERVER_PASSWORD_FILE="+pipe).newClient(f.T).hold("s").finish()

		// The constructor wins over the environment.
		wantMisconfigured(d.newClient(f.T, "user=app", "password="+wrongPassword), "WRONGPASS")

		both := f.ownProcess("SEMSERVER_USER=app", variable, file).do(f.T, "client")
		both.want("Invalid")
		both.wantNoSecret()
	})
}

// The clients can get the password before the servers require it, so that introducing one causes no outage.
func TestPasswordBeforeServerHasOne(t *testing.T) {
	run(t, commonHealthyModes, func(f *fixture) {
		f.client("password="+password).hold("s", "capacity=1").finish()
	})
}

// A missing password is usually a secret that was not mounted. The constructor reports it, before any request.
func TestUsernameRequiresPassword(t *testing.T) {
	runAlone(t, setup{modes: "one"}, func(f *fixture) {
		for _, option := range []string{"user=app", "addrs=redis://app@sem", "addrs=redis://app:@sem", "addrs=redis://:@sem"} {
			f.driver.do(f.T, "client", option).want("Invalid")
		}

		d := f.ownProcess("SEMSERVER_USER=app")
		d.do(f.T, "client").want("Invalid")

		// A login that no address uses is not checked.
		d.newClient(f.T, "addrs=redis://app:"+encodedPassword+"@sem")
	})
}

func TestPasswordFileIsReadForEachConnection(t *testing.T) {
	run(t, commonHealthyModes.withLogin(t), func(f *fixture) {
		f.setCapacity("s", 1)
		network := f.proxy()
		file := writeFile(f.T, password)
		c := f.client("addrs="+network.Addr, "user=app", "passwordfile="+file)
		holder := c.hold("s", shortLease, "failopen=1")

		// A rejected login is not an outage, so the loss ends the work.
		f.must(os.WriteFile(file, []byte(wrongPassword), 0o600))
		network.Break()
		holder.wantLost()
		holder.wantNoSecret()

		f.must(os.WriteFile(file, []byte(password), 0o600))
		f.awaitIdle("s")
		f.poll(func() error {
			t := c.do("info", "name=s")
			t.await("ended", t.ended)
			if t.result != "ServerError:NOPERM" { // only a user that has logged in gets this error
				return fmt.Errorf("got %s %s, want a new login", t.result, t.message)
			}
			return nil
		})
		c.hold("s").finish()
	})
}

// A balancer without servers accepts a connection and closes it. That is an outage, even during a TLS handshake.
func TestOutageShowsNoPassword(t *testing.T) {
	run(t, setup{modes: "one"}, func(f *fixture) {
		network := f.proxy()
		network.Shut()
		for _, scheme := range []string{"redis", "rediss"} {
			c := f.client("addrs="+scheme+"://app:"+encodedPassword+"@"+network.Addr, "retry=1000")
			c.start("s", "failopen=1").wantFailOpen().finish()
			t := c.start("s")
			t.want("Unavailable")
			t.wantNoSecret()
		}
	})
}

func TestMisconfigurationNeverFailsOpen(t *testing.T) {
	files := testutil.NewAuthority(t).Issue(t, "127.0.0.1")
	runAlone(t, commonHealthyModes.withLogin(t).withTLS(files), func(f *fixture) {
		ca := "ca=" + files.Authority
		login := "app:" + encodedPassword
		for _, c := range []struct{ options, cause string }{
			{ca + " addrs=rediss://app:" + wrongPassword + "@127.0.0.1", "WRONGPASS"},
			{ca + " addrs=rediss://127.0.0.1", "NOAUTH"},
			{ca + " addrs=rediss://" + login + "@localhost", "certificate"},
			{"addrs=rediss://" + login + "@127.0.0.1", "certificate"},
			{"addrs=redis://" + login + "@127.0.0.1", "TLS"},
		} {
			wantMisconfigured(f.client(strings.Fields(c.options+":"+port(f.addrs[0]))...), c.cause)
		}
	})
}

func TestExpiredCertificateNeverFailsOpen(t *testing.T) {
	files := testutil.NewAuthority(t).IssueAs(t, t.TempDir(), testutil.Expired, "127.0.0.1")
	run(t, commonHealthyModes.withTLS(files), func(f *fixture) {
		wantMisconfigured(f.client("addrs=rediss://"+f.addrs[0], "ca="+files.Authority), "certificate")
	})
}

func TestPortWithoutTLSNeverFailsOpen(t *testing.T) {
	run(t, commonHealthyModes, func(f *fixture) {
		wantMisconfigured(f.client("addrs=rediss://"+f.addrs[0]), "TLS")
	})
}

// The peer passes every health check, and breaks the connection at each acquire. That is not known to be an outage.
func TestUnknownErrorNeverFailsOpen(t *testing.T) {
	files := testutil.NewAuthority(t).Issue(t, "127.0.0.1")
	run(t, setup{modes: "one"}, func(f *fixture) {
		certificate, err := tls.LoadX509KeyPair(files.Certificate, files.Key)
		f.must(err)
		config := &tls.Config{Certificates: []tls.Certificate{certificate}}

		for scheme, wrap := range map[string]func(net.Conn) net.Conn{
			"redis":  func(socket net.Conn) net.Conn { return socket },
			"rediss": func(socket net.Conn) net.Conn { return tls.Server(socket, config) },
		} {
			addr := f.fakeServer(func(socket net.Conn) { garbleReplies(wrap(socket), socket) })
			options := []string{"addrs=" + scheme + "://" + addr, "retry=3000"} // one slow handshake must not be an outage
			if scheme == "rediss" {
				options = append(options, "ca="+files.Authority)
			}
			f.client(options...).start("s", "wait=0", "failopen=1").wantRejected()
		}
	})
}

// garbleReplies answers health checks on conn. For any other command, it writes to the socket below conn what is
// neither a reply nor a record of TLS that can be decrypted.
func garbleReplies(conn, socket net.Conn) {
	defer socket.Close()
	requests := resptest.Over(conn)
	for {
		request, err := requests.Receive(testutil.Timeout)
		if err != nil {
			return
		}
		if request.([]any)[0] == "SEM.PING" {
			_, _ = io.WriteString(conn, "+PONG\r\n")
		} else {
			_, _ = io.WriteString(socket, "\x17\x03\x03\x00\x20"+strings.Repeat("x", 30)+"\r\n")
		}
	}
}

// A real server denies only remote clients, so a listener sends its reply.
func TestProtectedModeNeverFailsOpen(t *testing.T) {
	runAlone(t, setup{modes: "one"}, func(f *fixture) {
		f.client("addrs="+f.impostor("-DENIED protected mode")).start("s", "failopen=1").want("ServerError:DENIED")
	})
}

func TestWrongPortNeverFailsOpen(t *testing.T) {
	runAlone(t, setup{modes: "one"}, func(f *fixture) {
		for _, addr := range []string{f.impostor("HTTP/1.1 400 Bad Request"), redisd.Run(f).Addr} {
			wantMisconfigured(f.client("addrs="+addr), addr)
		}
	})
}

func TestPeerPortNeverFailsOpen(t *testing.T) {
	secretFile := writeFile(t, strings.Repeat("s", 32))
	runAlone(t, setup{modes: "three"}.with("--cluster-secret-file", secretFile), func(f *fixture) {
		balancer := f.serve(f.listen("tcp", "127.0.0.1:0"), f.nodes[0].Peer, f.nodes[1].Peer, f.nodes[2].Peer)
		for _, addr := range []string{f.nodes[0].Peer, balancer.Addr} {
			wantMisconfigured(f.client("addrs="+addr), "this port is for other nodes")
			wantMisconfigured(f.client("addrs=rediss://"+addr), "internal")
		}
	})
}

// impostor returns the address of a listener that sends one line to each client.
func (f *fixture) impostor(line string) string {
	return f.fakeServer(func(conn net.Conn) { greet(conn.(*net.TCPConn), line) })
}

// fakeServer returns the address of a listener that calls serve for each connection, until the test ends.
func (f *fixture) fakeServer(serve func(net.Conn)) string {
	listener := f.listen("tcp", "127.0.0.1:0")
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
			wg.Go(func() { serve(conn) })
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
