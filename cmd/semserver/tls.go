package main

import (
	"crypto/tls"
	"errors"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/semserver/semserver/internal/filewatch"
)

// loadCertificate loads the certificate for client connections, if TLS is configured.
func (c *config) loadCertificate() (err error) {
	switch {
	case c.tls == filewatch.CertFiles{} && c.tlsListen == "" && c.https == "":
		return nil
	case c.tls.Certificate == "" || c.tls.Key == "":
		return errors.New("TLS requires both --tls-cert and --tls-key")
	case c.listen == "" && c.tlsListen == "":
		return errors.New("--tls-cert requires --listen or --tls-listen")
	}

	c.cert, err = filewatch.OpenCertificate(c.tls, filewatch.CertOptions{
		Purpose: "clients",
		Logger:  c.log,
		Check:   func(bundle *filewatch.Bundle) error { return bundle.CheckValidity(time.Now()) },
	})
	return err
}

// tlsConfig returns the configuration for one handshake with a client.
func (c *config) tlsConfig() *tls.Config {
	bundle := c.cert.Current()
	cfg := &tls.Config{
		MinVersion:                  tls.VersionTLS12,
		Certificates:                []tls.Certificate{bundle.Certificate},
		SessionTicketsDisabled:      true, // so every connection is verified against the current CAs
		DynamicRecordSizingDisabled: true, // clients need whole replies, so small records only add system calls
	}
	if bundle.CAs != nil {
		cfg.ClientAuth = tls.RequireAndVerifyClientCert
		cfg.ClientCAs = bundle.CAs
	}
	return cfg
}

// expiryGauge returns the series for the certificate with this purpose: "clients" or "peers".
func expiryGauge(purpose string, expiry func() time.Time) prometheus.Collector {
	return prometheus.NewGaugeFunc(prometheus.GaugeOpts{
		Name:        "semserver_tls_certificate_expiry_timestamp_seconds",
		Help:        "Expiry of --tls-cert (clients), and of --peer-cert or its CA if that is earlier (peers), in Unix time.",
		ConstLabels: prometheus.Labels{"purpose": purpose},
	}, func() float64 { return float64(expiry().Unix()) })
}
