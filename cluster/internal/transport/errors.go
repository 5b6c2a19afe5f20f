package transport

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"syscall"
)

var (
	errPlain   = errors.New("this node uses TLS, the peer does not")
	errNoReply = errors.New("peer closed the connection without an answer")
	errTimeout = errors.New("handshake timed out")
)

// NotYet marks an error of Handler.Admit as a normal part of a node's start. Neither side then warns of the rejection.
func NotYet(err error) error { return notYetError{err} }

type notYetError struct{ error }

func (e notYetError) Unwrap() error { return e.error }

func isNotYet(err error) bool {
	_, ok := errors.AsType[notYetError](err)
	return ok
}

// explain rewords a handshake error so that an operator can act on it.
func explain(err error, creds credentials) error {
	var record tls.RecordHeaderError
	var alert *net.OpError
	var unverified *tls.CertificateVerificationError
	var host x509.HostnameError
	switch {
	case errors.As(err, &record): // the peer's first bytes are not TLS
		if string(record.RecordHeader[:len(magic)]) == magic {
			return errPlain
		}
		return fmt.Errorf("%w, or is a peer without TLS", errProtocol)
	case errors.As(err, &alert) && alert.Op == "remote error": // how crypto/tls reports an alert
		return fmt.Errorf("peer does not accept our %s: %w", creds.name(), alert.Err)
	case errors.As(err, &host):
		return fmt.Errorf("peer has a certificate for another host: %w", err)
	case errors.As(err, &unverified):
		return fmt.Errorf("peer has an untrusted certificate: %w", err)
	case closedByPeer(err):
		return fmt.Errorf("%w: %w", errNoReply, err)
	case errors.Is(err, os.ErrDeadlineExceeded):
		return fmt.Errorf("%w: %w", errTimeout, err)
	}
	return err
}

// isDisconnect reports whether err only means that the connection ended, as after a restart or a port scan.
func isDisconnect(err error) bool {
	return closedByPeer(err) || errors.Is(err, net.ErrClosed) || errors.Is(err, context.Canceled)
}

func closedByPeer(err error) bool {
	return errors.Is(err, io.EOF) ||
		errors.Is(err, io.ErrUnexpectedEOF) ||
		errors.Is(err, syscall.ECONNRESET) ||
		errors.Is(err, syscall.EPIPE)
}
