package main

import (
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"strings"
	"time"

	"github.com/spf13/pflag"

	"github.com/semserver/semserver/client"
	"github.com/semserver/semserver/internal/resp"
)

// connectionFlags select the servers and the credentials. The password has no flag, because other
// users can read a process's command line.
type connectionFlags struct {
	set *pflag.FlagSet

	addrs        []string
	user         string
	passwordFile string
	timeout      time.Duration
	useTLS       bool
	tlsCA        string
	tlsCert      string
	tlsKey       string
}

func (c *connectionFlags) flags() *pflag.FlagSet {
	c.set = pflag.NewFlagSet("connection", pflag.ContinueOnError)
	c.set.StringArrayVar(&c.addrs, "addr", []string{client.DefaultAddr},
		"comma-separated `list` of servers, each host[:port], a URL or a socket path")
	c.set.Lookup("addr").DefValue = client.DefaultAddr // the help would otherwise show it in brackets
	c.set.StringVar(&c.user, "user", "", "ACL user `name`")
	c.set.StringVar(&c.passwordFile, "password-file", "", "password `file`; overrides SEMSERVER_PASSWORD")
	define(c.set, &c.timeout, "timeout", client.DefaultRetryTimeout.String(), durationAtLeast(10*time.Millisecond),
		"maximum `time` to keep retrying while no server is available")
	c.set.BoolVar(&c.useTLS, "tls", false, "use TLS; implied by the other TLS flags")
	c.set.StringVar(&c.tlsCA, "tls-ca", "", "CA certificate `file` (default: system CAs)")
	c.set.StringVar(&c.tlsCert, "tls-cert", "", "client certificate `file`")
	c.set.StringVar(&c.tlsKey, "tls-key", "", "client key `file`")
	return c.set
}

// variableFor returns the environment variable of a flag. The address and the login use the same
// variables as the libraries.
func variableFor(flag string) string {
	suffix := strings.ToUpper(strings.ReplaceAll(flag, "-", "_"))
	if flag == "addr" || flag == "user" || flag == "password-file" {
		return "SEMSERVER_" + suffix
	}
	return "SEMCTL_" + suffix
}

// readEnvironment sets each flag that was not given from its environment variable. An empty variable counts as
// unset.
func (c *connectionFlags) readEnvironment() (err error) {
	c.set.VisitAll(func(f *pflag.Flag) {
		name := variableFor(f.Name)
		value := os.Getenv(name)
		if value == "" || f.Changed {
			return
		}
		if invalid := f.Value.Set(value); invalid != nil {
			err = fmt.Errorf("invalid %s %q: %w", name, value, invalid)
		}
	})
	return err
}

// config builds the client configuration from flags, environment and files.
func (c *connectionFlags) config() (cfg client.Config, err error) {
	if err := c.readEnvironment(); err != nil {
		return cfg, err
	}
	needsLogin, err := c.checkAddrs()
	if err != nil {
		return cfg, err
	}

	cfg = client.Config{
		Addrs:        c.addrs,
		Username:     c.user,
		Name:         "semctl",
		RetryTimeout: c.timeout,
		Logger:       slog.New(slog.DiscardHandler), // semctl reports events in its own format
	}
	if needsLogin {
		if err := c.setPassword(&cfg); err != nil {
			return cfg, err
		}
	}

	if (c.tlsCert == "") != (c.tlsKey == "") {
		return cfg, errors.New("--tls-cert and --tls-key must be used together")
	}
	if c.useTLS || c.tlsCA != "" || c.tlsCert != "" {
		cfg.TLS, err = c.tlsConfig()
	}
	if isRegularFile(c.tlsCA) {
		cfg.CAFile = c.tlsCA // a regular file, unlike a pipe, can be read again for each connection
	}
	return cfg, err
}

// checkAddrs rejects invalid addresses, and a password on the command line. It reports whether any
// address lacks a login of its own.
func (c *connectionFlags) checkAddrs() (needsLogin bool, err error) {
	onCommandLine := c.set.Changed("addr")
	addresses, err := resp.ParseAddresses(c.addrs)
	if err != nil && onCommandLine {
		return false, fmt.Errorf("--addr: %w", err)
	}
	if err != nil {
		return false, fmt.Errorf("SEMSERVER_ADDR: %w", err)
	}

	for _, address := range addresses {
		if address.Password == "" {
			needsLogin = true
		} else if onCommandLine {
			return false, errors.New("other users can read a password in --addr; put the URL into SEMSERVER_ADDR, or use --password-file")
		}
	}
	return needsLogin, nil
}

// setPassword sets the password or the password file of cfg.
func (c *connectionFlags) setPassword(cfg *client.Config) error {
	fromEnv := os.Getenv("SEMSERVER_PASSWORD")
	switch {
	case c.passwordFile == "" && fromEnv == "" && c.user != "":
		return errors.New("--user requires --password-file or SEMSERVER_PASSWORD")
	case c.passwordFile == "":
		cfg.Password = fromEnv
		return nil
	case fromEnv != "" && !c.set.Changed("password-file"):
		return errors.New("SEMSERVER_PASSWORD and SEMSERVER_PASSWORD_FILE are both set; unset one")
	}

	password, err := resp.ReadPassword(c.passwordFile)
	if err != nil {
		return fmt.Errorf("--password-file: %w", err)
	}

	// Pass a regular file by its path. The client then reads it for each connection, so a long job survives a
	// change of the password. A pipe can be read only once, so pass the password that was just read.
	if isRegularFile(c.passwordFile) {
		cfg.PasswordFile = c.passwordFile
	} else {
		cfg.Password = password
	}
	return nil
}

func (c *connectionFlags) tlsConfig() (*tls.Config, error) {
	cfg := &tls.Config{MinVersion: tls.VersionTLS12}
	if c.tlsCA != "" {
		pool, err := readCertPool("--tls-ca", c.tlsCA)
		if err != nil {
			return nil, err
		}
		cfg.RootCAs = pool
	}

	if c.tlsCert == "" {
		return cfg, nil
	}
	initial, err := tls.LoadX509KeyPair(c.tlsCert, c.tlsKey)
	if err != nil {
		return nil, fmt.Errorf("--tls-cert: %w", err)
	}

	// Reload the files for each connection, so that a long job survives the rotation of its certificate.
	cfg.GetClientCertificate = func(*tls.CertificateRequestInfo) (*tls.Certificate, error) {
		current, err := tls.LoadX509KeyPair(c.tlsCert, c.tlsKey)
		if err != nil {
			return &initial, nil // the files are probably being replaced right now
		}
		return &current, nil
	}
	return cfg, nil
}

// readCertPool reads the CA certificates in the file that a flag names.
func readCertPool(flag, path string) (*x509.CertPool, error) {
	pool, err := (&resp.CAFile{Path: path}).Read()
	if err != nil {
		return nil, fmt.Errorf("%s: %w", flag, err)
	}
	return pool, nil
}

func isRegularFile(path string) bool {
	info, err := os.Stat(path)
	return err == nil && info.Mode().IsRegular()
}
