package transport

import (
	"bytes"
	"encoding/json"
	"errors"
	"strings"
	"testing"
	"unicode/utf8"
)

func TestMalformedHellos(t *testing.T) {
	for name, c := range map[string]struct{ text, want string }{
		"nothing":       {"", "EOF"},
		"short":         {"sem", "unexpected EOF"},
		"http":          {"GET / HTTP/1.1", "another protocol"},
		"TLS":           {"\x16\x03\x01\x02\x00\x01", "the peer uses TLS"},
		"other version": {"semp\x09f", "peer speaks version 9"},
		"no length":     {"semp\x01f", "EOF"},
		"too long":      {"semp\x01f\xff\xff", "handshake message has 65535 bytes; the limit is 4096"},
		"cut":           {"semp\x01f\x00\x09{}", "unexpected EOF"},
		"no JSON":       {"semp\x01f\x00\x02xx", "decode hello"},
		"another JSON":  {"semp\x01f\x00\x02[]", "decode hello"},
		"no text":       {"semp\x01f\x00\x00", "decode hello"},
	} {
		if _, _, err := readHello(strings.NewReader(c.text)); err == nil || !strings.Contains(err.Error(), c.want) {
			t.Errorf("%s: got %v, want %s", name, err, c.want)
		}
	}
}

func TestMalformedHelloReplies(t *testing.T) {
	for name, c := range map[string]struct{ text, want string }{
		"nothing":  {"", "EOF"},
		"redis":    {"-ERR unknown command", "another protocol"},
		"TLS":      {"\x15\x03\x03\x00\x02\x02\x28", "the peer uses TLS"},
		"too long": {"n\xff\xff", "handshake message has 65535 bytes"},
		"cut":      {"y\x00\x09{}", "unexpected EOF"},
	} {
		if _, err := readHelloReply(strings.NewReader(c.text)); err == nil || !strings.Contains(err.Error(), c.want) {
			t.Errorf("%s: got %v, want %s", name, err, c.want)
		}
	}
}

func TestOversizedHelloIsNotSent(t *testing.T) {
	var sent bytes.Buffer
	err := writeHello(&sent, Forward, Peer{Node: strings.Repeat("n", maxHello)})
	if err == nil || sent.Len() != 0 {
		t.Errorf("got %v and %d bytes, want an error and none", err, sent.Len())
	}
}

// A reason may quote what a peer has sent.
func TestEveryReasonFits(t *testing.T) {
	for _, text := range []string{"x", "\x00", "<", "ü", "\xff", "\u2028"} {
		var sent bytes.Buffer
		reason := strings.Repeat(text, 70000)
		if err := writeReject(&sent, errors.New(reason)); err != nil {
			t.Errorf("%q: %v", text, err)
		}
		_, err := readHelloReply(&sent)
		var rejected *RejectedError
		if !errors.As(err, &rejected) || !strings.HasPrefix(reason, rejected.Reason) || !utf8.ValidString(rejected.Reason) {
			t.Errorf("%q: got %v, want its beginning", text, err)
		}
	}
}

// No input may cause a panic or an oversized read, and valid input must survive a round trip.
func FuzzWhatPeersSend(f *testing.F) {
	for _, write := range []func(*bytes.Buffer) error{
		func(b *bytes.Buffer) error { return writeHello(b, Forward, Peer{"c", "n", "a:1"}) },
		func(b *bytes.Buffer) error { return writeAccept(b, Peer{"c", "n", "a:1"}) },
		func(b *bytes.Buffer) error { return writeReject(b, errors.New("no")) },
		func(b *bytes.Buffer) error {
			return writeMessage(b, message{Error: "no", Body: json.RawMessage(`{"a":[1]}`)})
		},
	} {
		var b bytes.Buffer
		if err := write(&b); err != nil {
			f.Fatal(err)
		}
		f.Add(b.Bytes())
	}
	f.Fuzz(func(t *testing.T, sent []byte) {
		r := bytes.NewReader(sent)
		if p, peer, err := readHello(r); err == nil {
			checkHello(t, p, peer)
		}
		if got := len(sent) - r.Len(); got > len(magic)+4+maxHello {
			t.Errorf("hello: got %d bytes read", got)
		}
		r.Reset(sent)
		if peer, err := readHelloReply(r); err == nil {
			checkHello(t, Forward, peer)
		}
		if got := len(sent) - r.Len(); got > 3+maxHello {
			t.Errorf("answer: got %d bytes read", got)
		}
		r.Reset(sent)
		if _, err := readMessage(r); err != nil && errors.Is(err, errTooLong) && len(sent)-r.Len() != 4 {
			t.Errorf("message: got %d bytes read, want none behind the length", len(sent)-r.Len()-4)
		}
	})
}

// checkHello sends a hello on, which may be too long once it is escaped.
func checkHello(t *testing.T, p Purpose, peer Peer) {
	t.Helper()
	var b bytes.Buffer
	if writeHello(&b, p, peer) != nil {
		return
	}
	if p2, g2, err := readHello(&b); err != nil || p2 != p || g2 != peer {
		t.Errorf("got %v %v, %v, want %v %v", p2, g2, err, p, peer)
	}
}
