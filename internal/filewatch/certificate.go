package filewatch

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"log/slog"
	"sync/atomic"
	"time"
)

// CertFiles holds the paths of PEM files.
type CertFiles struct {
	Certificate, Key string
	CA               string // optional; verifies the other side's certificate
}

// Bundle is the parsed contents of CertFiles.
type Bundle struct {
	Certificate tls.Certificate
	CAs         *x509.CertPool // nil without CertFiles.CA
}

// CheckValidity returns an error if the certificate has expired or is not yet valid.
func (b *Bundle) CheckValidity(now time.Time) error {
	leaf := b.Certificate.Leaf
	switch {
	case now.After(leaf.NotAfter):
		return fmt.Errorf("the certificate expired at %s", leaf.NotAfter.Format(time.RFC3339))
	case now.Before(leaf.NotBefore):
		return fmt.Errorf("the certificate is not yet valid; it starts at %s", leaf.NotBefore.Format(time.RFC3339))
	}
	return nil
}

func (f CertFiles) paths() []string {
	paths := []string{f.Certificate, f.Key}
	if f.CA != "" {
		paths = append(paths, f.CA)
	}
	return paths
}

// parse parses the contents of the files, in the order of paths.
func (f CertFiles) parse(contents [][]byte) (*Bundle, error) {
	pair, err := tls.X509KeyPair(contents[0], contents[1])
	if err != nil {
		return nil, fmt.Errorf("certificate %s and key %s: %w", f.Certificate, f.Key, err)
	}
	b := &Bundle{Certificate: pair}
	if f.CA == "" {
		return b, nil
	}
	b.CAs = x509.NewCertPool()
	if !b.CAs.AppendCertsFromPEM(contents[2]) {
		return nil, fmt.Errorf("CA file %s contains no certificate", f.CA)
	}
	return b, nil
}

// Certificate holds a TLS certificate, its key and the trusted CAs, and reloads them when their files change. Build the
// tls.Config of each handshake from [Certificate.Current]. Existing connections are not affected.
//
// It is safe for concurrent use.
type Certificate struct {
	files   CertFiles
	opts    CertOptions
	source  *Watcher
	current atomic.Pointer[Bundle]
}

// CertOptions configures a Certificate. All fields are required.
type CertOptions struct {
	Purpose string // for messages: "clients" or "peers"
	// Check can reject a reloaded bundle. It is not called for the first one.
	Check  func(*Bundle) error
	Logger *slog.Logger
}

// OpenCertificate loads the files for the first time.
func OpenCertificate(files CertFiles, opts CertOptions) (*Certificate, error) {
	c := &Certificate{files: files, opts: opts}
	source, err := Open(files.paths(), c.apply)
	if err != nil {
		return nil, fmt.Errorf("read certificate for %s: %w", opts.Purpose, err)
	}
	c.source = source
	return c, nil
}

func (c *Certificate) apply(contents [][]byte) error {
	b, err := c.files.parse(contents)
	if err != nil {
		return err
	}

	isReload := c.Current() != nil
	if isReload {
		if err := c.opts.Check(b); err != nil {
			return err
		}
	}

	c.current.Store(b)
	return nil
}

// Current returns the bundle for the next handshake. The caller must not modify it.
func (c *Certificate) Current() *Bundle { return c.current.Load() }

// Watch calls Poll periodically until ctx ends.
func (c *Certificate) Watch(ctx context.Context) { Run(ctx.Done(), c.Poll) }

// Poll reloads the files if they have changed, and logs the result. See [Watcher.Poll].
func (c *Certificate) Poll() { c.logResult(c.source.Poll()) }

// Reload loads the files now, and logs the result.
func (c *Certificate) Reload() {
	err := c.source.Reload()
	c.logResult(err == nil, err)
}

func (c *Certificate) logResult(changed bool, err error) {
	if err != nil {
		c.opts.Logger.Error("certificate for "+c.opts.Purpose+" not reloaded; keeping the previous one", "error", err)
	}
	if changed {
		c.opts.Logger.Info("certificate for "+c.opts.Purpose+" reloaded", "file", c.files.Certificate, "expires", c.Current().Certificate.Leaf.NotAfter)
	}
}
