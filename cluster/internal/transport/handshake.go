package transport

import (
	"encoding/binary"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"strings"
)

// Purpose is what a connection between two nodes is for.
type Purpose byte

// The purposes.
const (
	Raft    Purpose = 'r' // Raft's RPCs
	Forward Purpose = 'f' // batches for the leader, and their replies
	RPC     Purpose = 'a' // one Call, or a series of Polls
)

// Peer is the identity that a node sends in the handshake.
type Peer struct {
	Cluster string `json:"cluster"` // cluster ID; empty before the node has joined one
	Node    string `json:"node"`    // Raft server ID
	Address string `json:"address"` // advertised address
}

// The dialing node sends a hello: magic, version, purpose and its Peer. The reply is replyAccept and a Peer, or
// replyReject and a reason. Peers and reasons are JSON with a 16-bit length prefix.
const (
	magic       = "semp"
	version     = 1
	replyAccept = 'y'
	replyReject = 'n'
	// maxHello limits the JSON of a hello or a reply, in bytes.
	maxHello = 4 << 10
	// maxReason limits a reason, in bytes, so that it fits into maxHello after JSON escaping.
	maxReason = maxHello / 8
)

var (
	errTLS      = errors.New("the peer uses TLS, this node does not")
	errProtocol = errors.New("not a peer: it speaks another protocol")
)

// The first byte of a TLS record.
const (
	tlsHandshake = 0x16
	tlsAlert     = 0x15
)

func writeHello(w io.Writer, p Purpose, peer Peer) error {
	return writeJSON(w, append([]byte(magic), version, byte(p)), peer)
}

func readHello(r io.Reader) (Purpose, Peer, error) {
	var head [len(magic) + 2]byte
	if _, err := io.ReadFull(r, head[:]); err != nil {
		return 0, Peer{}, fmt.Errorf("read hello: %w", err)
	}
	if head[0] == tlsHandshake {
		return 0, Peer{}, errTLS
	}
	if string(head[:len(magic)]) != magic {
		return 0, Peer{}, errProtocol
	}

	peerVersion := head[len(magic)]
	if peerVersion != version {
		return 0, Peer{}, fmt.Errorf("peer speaks version %d of the protocol, this node version %d", peerVersion, version)
	}

	purpose := Purpose(head[len(magic)+1])
	peer, err := readPeer(r)
	return purpose, peer, err
}

// writeJSON sends head, a length and v in one write.
func writeJSON(w io.Writer, head []byte, v any) error {
	text := encode(v)
	if len(text) > maxHello {
		return fmt.Errorf("handshake message has %d bytes; the limit is %d", len(text), maxHello)
	}
	head = binary.BigEndian.AppendUint16(head, uint16(len(text)))
	_, err := w.Write(append(head, text...))
	return err
}

func readJSON(r io.Reader, v any) error {
	var size [2]byte
	if _, err := io.ReadFull(r, size[:]); err != nil {
		return fmt.Errorf("read hello: %w", err)
	}
	n := binary.BigEndian.Uint16(size[:])
	if n > maxHello {
		return fmt.Errorf("handshake message has %d bytes; the limit is %d", n, maxHello)
	}
	text := make([]byte, n)
	if _, err := io.ReadFull(r, text); err != nil {
		return fmt.Errorf("read hello: %w", err)
	}
	if err := json.Unmarshal(text, v); err != nil {
		return fmt.Errorf("decode hello: %w", err)
	}
	return nil
}

func readPeer(r io.Reader) (Peer, error) {
	var peer Peer
	err := readJSON(r, &peer)
	return peer, err
}

// RejectedError is an error that the peer returned for a connection or a call.
type RejectedError struct {
	Reason string
	NotYet bool `json:",omitempty"` // see the function NotYet
}

func (r *RejectedError) Error() string { return "rejected by peer: " + r.Reason }

func writeAccept(w io.Writer, peer Peer) error { return writeJSON(w, []byte{replyAccept}, peer) }

func writeReject(w io.Writer, reason error) error {
	return writeJSON(w, []byte{replyReject}, RejectedError{Reason: truncate(reason.Error(), maxReason), NotYet: isNotYet(reason)})
}

// truncate cuts text to at most limit bytes of valid UTF-8.
func truncate(text string, limit int) string {
	return strings.ToValidUTF8(text[:min(len(text), limit)], "")
}

// readHelloReply returns the peer's identity, or a *RejectedError.
func readHelloReply(r io.Reader) (Peer, error) {
	var kind [1]byte
	if _, err := io.ReadFull(r, kind[:]); err != nil {
		return Peer{}, fmt.Errorf("read answer to hello: %w", err)
	}

	switch kind[0] {
	case replyAccept:
		return readPeer(r)
	case replyReject:
		rejected := &RejectedError{}
		if err := readJSON(r, rejected); err != nil {
			return Peer{}, err
		}
		return Peer{}, rejected
	case tlsAlert, tlsHandshake:
		return Peer{}, errTLS
	default:
		return Peer{}, errProtocol
	}
}
