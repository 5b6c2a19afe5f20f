package client

import (
	"crypto/tls"
	"crypto/x509"
	"errors"
	"net"
	"strings"
)

const alertCertExpired = 45

// isTLSRejection reports whether err is a TLS failure that a retry would repeat: a rejected certificate, no common
// version, or a server without TLS.
func isTLSRejection(err error) bool {
	var untrusted *tls.CertificateVerificationError
	var plain tls.RecordHeaderError
	if errors.As(err, &untrusted) || errors.As(err, &plain) {
		return true
	}
	var opErr *net.OpError
	for errors.As(err, &opErr) {
		if opErr.Op == "remote error" && isRejectionAlert(opErr.Err) {
			return true
		}
		err = opErr.Err
	}
	return false
}

// isCertExpired reports whether either side's certificate has expired or is not yet valid.
func isCertExpired(err error) bool {
	var invalid x509.CertificateInvalidError
	if errors.As(err, &invalid) {
		return invalid.Reason == x509.Expired
	}
	return err != nil && strings.Contains(err.Error(), tls.AlertError(alertCertExpired).Error())
}

// isRejectionAlert reports whether the server's alert rejects the handshake. It compares text, because crypto/tls does
// not export the type of a received alert.
func isRejectionAlert(alert error) bool {
	for _, number := range [...]tls.AlertError{
		40,                                       // handshake failure
		42, 43, 44, alertCertExpired, 46, 48, 49, // certificate errors, access denied
		70, 71, // protocol version, insufficient security
		112, 116, // unrecognized name, certificate required
	} {
		if alert.Error() == number.Error() {
			return true
		}
	}
	return false
}
