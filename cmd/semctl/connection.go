package main

import (
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"os"
	"strings"
	"time"

	"github.com/spf13/pflag"

	"github.com/semserver/semserver/client"
)

// connectionFlags select the servers and the credentials. The password has no flag, because other
// users can read a process's command line.
type connectionFlags struct {
	set *pflag.FlagSet

	addrs                  []string
	user, passwordFile     string
	timeout                time.Duration
	useTLS                 bool
	tlsCA, tlsCert, tlsKey string
}

func (c *connectionFlags) flags() *pflag.FlagSet {
	c.set = pflag.NewFlagSet("connection", pflag.ContinueOnError)
	c.set.StringSliceVar(&c.addrs, "addr", []string{client.DefaultAddr}, "comma-separated `list` of servers, each host[:port] or a socket path")
	c.set.Lookup("addr").DefValue = client.DefaultAddr // without brackets
	c.set.StringVar(&c.user, "user", "", "ACL user `name`")
	c.set.StringVar(&c.passwordFile, "password-file", "", "password `file`; overrides SEMCTL_PASSWORD")
	define(c.set, &c.timeout, "timeout", client.DefaultRetryTimeout.String(), durationAtLeast(10*time.Millisecond),
		"maximum `time` to keep retrying while no server is available")
	c.set.BoolVar(&c.useTLS, "tls", false, "use TLS; implied by the other TLS flags")
	c.set.StringVar(&c.tlsCA, "tls-ca", "", "CA certificate `file` (default: system CAs)")
	c.set.StringVar(&c.tlsCert, "tls-cert", "", "client certificate `file`")
	c.set.StringVar(&c.tlsKey, "tls-key", "", "client key `file`")
	return c.set
}

// readEnvironment sets the flags that were not given from variables such as SEMCTL_TLS_CA.
func (c *connectionFlags) readEnvironment() (err error) {
	c.set.VisitAll(func(f *pflag.Flag) {
		name := "SEMCTL_" + strings.ToUpper(strings.ReplaceAll(f.Name, "-", "_"))
		if value, ok := os.LookupEnv(name); ok && !f.Changed {
			if invalid := f.Value.Set(value); invalid != nil {
				err = fmt.Errorf("invalid %s %q: %w", name, value, invalid)
			}
		}
	})
	return err
}

// config builds the client configuration from flags, environment and files.
func (c *connectionFlags) config() (cfg client.Config, err error) {
	if err := c.readEnvironment(); err != nil {
		return cfg, err
	}
	cfg = client.Config{Name: "semctl", Username: c.user, RetryTimeout: c.timeout}
	cfg.Addrs = c.addrs
	if cfg.Password, err = c.password(); err != nil {
		return cfg, fmt.Errorf("--password-file: %w", err)
	}
	switch {
	case len(c.addrs) == 0:
		return cfg, errors.New("--addr or SEMCTL_ADDR is empty")
	case c.user != "" && cfg.Password == "":
		return cfg, errors.New("--user requires --password-file or SEMCTL_PASSWORD")
	case (c.tlsCert == "") != (c.tlsKey == ""):
		return cfg, errors.New("--tls-cert and --tls-key must be used together")
	case c.useTLS || c.tlsCA != "" || c.tlsCert != "":
		cfg.TLS, err = c.tlsConfig()
	}
	return cfg, err
}

func (c *connectionFlags) password() (string, error) {
	if c.passwordFile == "" {
		return os.Getenv("SEMCTL_PASSWORD"), nil
	}
	text, err := os.ReadFile(c.passwordFile)
	if err != nil {
		return "", err
	}
	line, _, _ := strings.Cut(string(text), "\n")
	if line = strings.TrimSuffix(line, "\r"); line == "" {
		return "", fmt.Errorf("the first line of %s is empty", c.passwordFile)
	}
	return line, nil
}

func (c *connectionFlags) tlsConfig() (*tls.Config, error) {
	cfg := &tls.Config{MinVersion: tls.VersionTLS12}
	if c.tlsCA != "" {
		pem, err := os.ReadFile(c.tlsCA)
		if err != nil {
			return nil, fmt.Errorf("--tls-ca: %w", err)
		}
		cfg.RootCAs = x509.NewCertPool()
		if !cfg.RootCAs.AppendCertsFromPEM(pem) {
			return nil, fmt.Errorf("--tls-ca: %s contains no PEM certificate", c.tlsCA)
		}
	}
	if c.tlsCert == "" {
		return cfg, nil
	}
	initial, err := tls.LoadX509KeyPair(c.tlsCert, c.tlsKey)
	if err != nil {
		return nil, fmt.Errorf("--tls-cert: %w", err)
	}
	// Reload for each connection, because a job can outlive its certificate.
	cfg.GetClientCertificate = func(*tls.CertificateRequestInfo) (*tls.Certificate, error) {
		if current, err := tls.LoadX509KeyPair(c.tlsCert, c.tlsKey); err == nil {
			return &current, nil
		}
		return &initial, nil // the files are being replaced
	}
	return cfg, nil
}
