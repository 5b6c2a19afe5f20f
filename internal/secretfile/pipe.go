package secretfile

import (
	"crypto/tls"
	"os"
	"sync"
)

// pipes has what this process has read from each pipe. A second read would block, or find nothing.
var pipes = struct { //nolint:gochecknoglobals // a pipe is drained for the whole process
	mu      sync.Mutex
	drained map[string]drainedPipe // by path
}{drained: map[string]drainedPipe{}}

type drainedPipe struct {
	file    os.FileInfo // a path such as /dev/fd/63 can later lead to another pipe
	content []byte
}

// ReadFile is like [os.ReadFile], but reads a pipe only once, and returns the same bytes from then on. So a caller can read
// its file for each connection, whether that is a file that gets rotated, or "<(pass show redis)".
func ReadFile(path string) ([]byte, error) { return readOnce(path, os.ReadFile) }

func readOnce(path string, read func(path string) ([]byte, error)) ([]byte, error) {
	file, err := os.Stat(path)
	if err != nil || file.Mode().IsRegular() {
		return read(path)
	}

	pipes.mu.Lock()
	defer pipes.mu.Unlock()
	if pipe, ok := pipes.drained[path]; ok && os.SameFile(pipe.file, file) {
		return pipe.content, nil
	}

	content, err := read(path)
	if err != nil {
		return nil, err
	}
	pipes.drained[path] = drainedPipe{file, content}
	return content, nil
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
