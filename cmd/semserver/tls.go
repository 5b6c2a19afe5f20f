package main

import (
	"crypto/tls"
	"errors"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/semserver/semserver/internal/certificate"
)

// loadCertificate loads the certificate for client connections, if TLS is configured.
func (c *config) loadCertificate() (err error) {
	switch {
	case c.tls == certificate.Files{} && c.tlsListen == "":
		return nil
	case c.tls.Certificate == "" || c.tls.Key == "":
		return errors.New("TLS requires both --tls-cert and --tls-key")
	case c.listen == "" && c.tlsListen == "":
		return errors.New("--tls-cert requires --listen or --tls-listen")
	}
	c.cert, err = certificate.Open(c.tls, certificate.Use{
		Whom: "clients", Log: c.log, Check: func(id *certificate.Identity) error { return id.Valid(time.Now()) },
	})
	return err
}

// tlsConfig returns the configuration for one handshake with a client.
func (c *config) tlsConfig() *tls.Config {
	id := c.cert.Current()
	cfg := &tls.Config{
		MinVersion:                  tls.VersionTLS12,
		Certificates:                []tls.Certificate{id.Certificate},
		SessionTicketsDisabled:      true, // so every connection is verified against the current CAs
		DynamicRecordSizingDisabled: true, // clients need whole replies, so small records only add system calls
	}
	if id.Authorities != nil {
		cfg.ClientAuth, cfg.ClientCAs = tls.RequireAndVerifyClientCert, id.Authorities
	}
	return cfg
}

func expiryGauge(cert *certificate.Kept) prometheus.Collector {
	return prometheus.NewGaugeFunc(prometheus.GaugeOpts{
		Name: "semserver_tls_certificate_expiry_seconds", Help: "Expiry of the --tls-cert certificate, in Unix time.",
	}, func() float64 { return float64(cert.Current().Certificate.Leaf.NotAfter.Unix()) })
}
