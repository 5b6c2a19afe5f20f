package certreload

import (
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"time"
)

// Files holds the paths of PEM files.
type Files struct {
	Certificate, Key string
	CA               string // optional; verifies the other side's certificate
}

// Bundle is the parsed contents of Files.
type Bundle struct {
	Certificate tls.Certificate
	CAs         *x509.CertPool // nil without Files.CA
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

func (f Files) paths() []string {
	paths := []string{f.Certificate, f.Key}
	if f.CA != "" {
		paths = append(paths, f.CA)
	}
	return paths
}

// parse parses the contents of the files, in the order of paths.
func (f Files) parse(contents [][]byte) (*Bundle, error) {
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
