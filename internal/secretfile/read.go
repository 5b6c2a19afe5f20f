package secretfile

import (
	"bufio"
	"errors"
	"fmt"
	"io"
	"os"
	"strings"
	"unicode/utf8"
)

// maxLine limits the first line. A cloud's token for Redis can have several kilobytes.
const maxLine = 64 << 10

// Byte order marks.
const (
	markUTF8    = "\xef\xbb\xbf"
	markUTF16LE = "\xff\xfe"
	markUTF16BE = "\xfe\xff"
)

// ReadPassword is like [Read], and also applies [CheckPassword].
func ReadPassword(path string) (string, error) {
	password, err := Read(path)
	if err != nil {
		return "", err
	}
	if err := CheckPassword(password); err != nil {
		return "", fmt.Errorf("%s: %w", path, err)
	}
	return password, nil
}

// CheckPassword rejects invisible characters around a password, with which the password that people see would be wrong.
func CheckPassword(password string) error {
	switch {
	case strings.HasPrefix(password, markUTF8):
		return errors.New("the password starts with a byte order mark; save it as UTF-8 without BOM")
	case strings.HasPrefix(password, markUTF16LE), strings.HasPrefix(password, markUTF16BE), strings.Contains(password, "\x00"):
		return errors.New("the password is UTF-16 or binary; save it as UTF-8 without BOM")
	case strings.TrimSpace(password) != password:
		return errors.New("the password starts or ends with white space; remove that")
	}
	return nil
}

// Read returns the first line of a file, which must not be empty or look like a comment. It treats a pipe as [ReadFile] does.
func Read(path string) (string, error) {
	secret, err := readOnce(path, func(path string) ([]byte, error) {
		line, err := readFirstLine(path)
		return []byte(line), err
	})
	return string(secret), err
}

func readFirstLine(path string) (string, error) {
	file, err := os.Open(path)
	if err != nil {
		return "", HidePath(err)
	}
	defer func() { _ = file.Close() }() // read-only

	reader := bufio.NewReaderSize(file, maxLine)
	line, err := reader.ReadSlice('\n')
	if errors.Is(err, bufio.ErrBufferFull) {
		return "", fmt.Errorf("the first line of %s is longer than %d KiB", path, maxLine>>10)
	}
	if err != nil && !errors.Is(err, io.EOF) {
		return "", err
	}

	secret := strings.TrimSuffix(string(line), "\n")
	secret = strings.TrimSuffix(secret, "\r")
	if strings.TrimSpace(withoutEncoding(secret)) == "" {
		return "", fmt.Errorf("the first line of %s is empty", path)
	}

	// Look only at what has arrived, because a pipe or a terminal may stay open.
	rest, _ := reader.Peek(reader.Buffered())
	if isComment(withoutEncoding(secret), withoutEncoding(string(rest))) {
		return "", fmt.Errorf("the first line of %s looks like a comment, but would be the secret; leave only the secret in the file", path)
	}
	return secret, nil
}

// isComment reports whether the first line of a file is a comment or a title. That takes two of three signs, because
// each occurs alone in a good file: a password can start with #, have several words, or have notes below it.
func isComment(line, rest string) bool {
	if !utf8.ValidString(line) {
		return false // random bytes
	}

	line = strings.TrimSpace(line)
	hasMarker := strings.HasPrefix(line, "#") || strings.HasPrefix(line, ";") || strings.HasPrefix(line, "---")
	hasWords := len(strings.Fields(line)) > 1
	hasTextBelow := strings.TrimSpace(rest) != ""

	if hasMarker {
		return hasWords || hasTextBelow
	}
	return hasWords && hasTextBelow
}

// withoutEncoding removes byte order marks, and the zeros that UTF-16 adds to ASCII.
func withoutEncoding(text string) string {
	return strings.NewReplacer(markUTF8, "", markUTF16LE, "", markUTF16BE, "", "\x00", "").Replace(text)
}
