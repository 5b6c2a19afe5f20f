package transport

import (
	"crypto/ed25519"
	"crypto/tls"
	"encoding/hex"
	"net"
	"testing"
)

func TestASecretAlwaysGivesTheSameKey(t *testing.T) {
	key, err := deriveKey(ourSecret)
	if err != nil {
		t.Fatal(err)
	}
	public := key.config.Certificates[0].PrivateKey.(ed25519.PrivateKey).Public().(ed25519.PublicKey)
	const want = "fc0a5d4878537b29d4a7d957ea1c8a8c3a10b95a41840906d60efa00ef62a1d7" // nodes of other versions derive the same
	if got := hex.EncodeToString(public); got != want {
		t.Errorf("got %s, want %s", got, want)
	}
}

func TestWrongSecretIsRejected(t *testing.T) {
	ours, theirs := Security{Secret: ourSecret}, Security{Secret: otherSecret}
	a, b := start(t, "a", Config{Security: ours}), start(t, "b", Config{Security: theirs})
	for range 3 {
		wantDialError(t, a, b.Address(), "peer does not know our cluster secret")
		wantDialError(t, b, a.Address(), "peer does not know our cluster secret")
	}
	for _, n := range []*node{a, b} {
		n.log.await(t, `msg="handshake with peer failed"`)
		n.log.await(t, `msg="rejected a connection" address=127.0.0.1 error="peer does not accept our cluster secret`)
		if got := n.log.Count("\n"); got != 2 {
			t.Errorf("got %d lines, want one for each direction:\n%s", got, n.log)
		}
	}
	if len(a.accepted)+len(b.accepted) != 0 {
		t.Error("got a connection, want none to reach its handler")
	}
	awaitNoConns(t, a)
	awaitNoConns(t, b)
}

// The client does not verify the server, like an attacker.
func TestServerVerifiesSecret(t *testing.T) {
	n := start(t, "n", Config{Security: Security{Secret: ourSecret}})
	other, err := deriveKey(otherSecret)
	if err != nil {
		t.Fatal(err)
	}
	for name, certificates := range map[string][]tls.Certificate{
		"other key": other.config.Certificates, "none": nil,
		"certificate": loadPair(t, newAuthority(t).issue(t, "127.0.0.1")),
	} {
		t.Run(name, func(t *testing.T) {
			config := intruderConfig()
			config.Certificates = certificates
			c := tls.Client(dialSilent(t, n), config)
			_ = writeHello(c, Forward, Peer{Node: "eve"}) // the error comes with it or behind it
			if _, err := readHelloReply(c); err == nil {
				t.Error("got an answer, want none")
			}
		})
	}
	n.log.await(t, "rejected a connection")
	if len(n.accepted) != 0 {
		t.Error("got a connection, want none to reach its handler")
	}
}

// The key in a certificate proves nothing without the private half.
func TestCopiedCertificateIsRejected(t *testing.T) {
	n := start(t, "n", Config{Security: Security{Secret: ourSecret}})
	look, err := tls.Dial("tcp", n.Address(), intruderConfig())
	if err != nil {
		t.Fatal(err)
	}
	seen := look.ConnectionState().PeerCertificates[0].Raw
	look.Close()
	_, mine, err := ed25519.GenerateKey(nil)
	if err != nil {
		t.Fatal(err)
	}
	config := intruderConfig()
	config.GetClientCertificate = func(*tls.CertificateRequestInfo) (*tls.Certificate, error) {
		return &tls.Certificate{Certificate: [][]byte{seen}, PrivateKey: mine}, nil
	}
	c := tls.Client(dialSilent(t, n), config)
	_ = writeHello(c, Forward, Peer{Node: "eve"})
	if _, err := readHelloReply(c); err == nil || len(n.accepted) != 0 {
		t.Errorf("got %v and %d connections, want an error and none", err, len(n.accepted))
	}
}

func TestOldTLSVersionIsRejected(t *testing.T) {
	for _, security := range []Security{{Secret: ourSecret}, newAuthority(t).issue(t, "127.0.0.1")} {
		n := start(t, "n", Config{Security: security})
		config := intruderConfig()
		config.MaxVersion = tls.VersionTLS12
		c := tls.Client(dialSilent(t, n), config)
		if err := c.Handshake(); err == nil {
			t.Errorf("%v: got TLS %x, want an error", security, c.ConnectionState().Version)
		}
		n.log.await(t, "unsupported versions")
	}
}

func TestPlainAndTLSMismatch(t *testing.T) {
	for kind, security := range kinds(t) {
		if kind == "plain" {
			continue
		}
		t.Run(kind, func(t *testing.T) {
			over, plain := start(t, "over", Config{Security: security}), start(t, "plain", Config{})
			wantDialError(t, plain, over.Address(), "rejected by peer: this node requires TLS")
			wantDialError(t, over, plain.Address(), "not a peer: it speaks another protocol, or is a peer without TLS")
			over.log.await(t, `msg="rejected a connection" address=127.0.0.1 error="this node uses TLS, the peer does not"`)
			plain.log.await(t, `msg="rejected a connection" address=127.0.0.1 error="the peer uses TLS, this node does not"`)
			over.log.await(t, `msg="handshake with peer failed" address=`+plain.Address())
			awaitNoConns(t, over)
			awaitNoConns(t, plain)
		})
	}
}

func TestOtherProtocolsAreRejected(t *testing.T) {
	for kind, security := range kinds(t) {
		for protocol, words := range map[string]string{"http": "GET / HTTP/1.1\r\n\r\n", "redis": "*1\r\n$4\r\nPING\r\n"} {
			t.Run(kind+"/"+protocol, func(t *testing.T) {
				n := start(t, "n", Config{Security: security})
				c := dialSilent(t, n)
				if _, err := c.Write([]byte(words)); err != nil {
					t.Fatal(err)
				}
				if reply := awaitClose(t, c); reply != wrongPortReply {
					t.Errorf("got %q, want %q", reply, wrongPortReply)
				}
				n.log.await(t, "not a peer: it speaks another protocol")
			})
		}
		t.Run(kind+"/dialed", func(t *testing.T) {
			n, address := start(t, "n", Config{Security: security}), speak(t, "-ERR unknown command\r\n")
			wantDialError(t, n, address, "not a peer: it speaks another protocol")
			n.log.await(t, `msg="handshake with peer failed" address=`+address)
		})
	}
}

// speak starts a server that sends a fixed reply to every client.
func speak(t *testing.T, words string) string {
	t.Helper()
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	done := make(chan struct{})
	go func() {
		defer close(done)
		for {
			c, err := l.Accept()
			if err != nil {
				return
			}
			_, _ = c.Read(make([]byte, 64<<10))
			_, _ = c.Write([]byte(words))
			c.Close()
		}
	}()
	t.Cleanup(func() { l.Close(); <-done })
	return l.Addr().String()
}

func loadPair(t *testing.T, s Security) []tls.Certificate {
	t.Helper()
	pair, err := tls.LoadX509KeyPair(s.CertFile, s.KeyFile)
	if err != nil {
		t.Fatal(err)
	}
	return []tls.Certificate{pair}
}
