package secretfile

import (
	"crypto/tls"
	"os"
	"sync"
)

// pipes has the []byte that the server has read from each pipe, by path. A second read would block, or find nothing.
var pipes sync.Map //nolint:gochecknoglobals // a pipe is drained for the whole process

// ReadFile is like [os.ReadFile], but reads a pipe only once, and returns the same bytes from then on. So a caller can read
// its file for each connection, whether that is a file that gets rotated, or "<(pass show redis)".
func ReadFile(path string) ([]byte, error) { return readOnce(path, os.ReadFile) }

func readOnce(path string, read func(path string) ([]byte, error)) ([]byte, error) {
	if content, ok := pipes.Load(path); ok { // even if its writer has removed or replaced the pipe since
		return content.([]byte), nil
	}

	file, statErr := os.Stat(path)
	content, err := read(path)
	if statErr == nil && err == nil && !file.Mode().IsRegular() {
		pipes.Store(path, content)
	}
	return content, err
}

// ReadKeyPair is like [tls.LoadX509KeyPair], but uses [ReadFile].
func ReadKeyPair(certFile, keyFile string) (tls.Certificate, error) {
	cert, err := ReadFile(certFile)
	if err != nil {
		return tls.Certificate{}, err
	}
	key, err := ReadFile(keyFile)
	if err != nil {
		return tls.Certificate{}, HidePath(err)
	}
	return tls.X509KeyPair(cert, key)
}
