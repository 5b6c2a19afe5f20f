package secretfile

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
)

// HidePath takes an error of package os for a file with a secret. It removes the path if that may be the secret itself,
// given in place of its file. It returns other errors unchanged.
func HidePath(err error) error {
	failure, ok := errors.AsType[*fs.PathError](err)
	if !ok || isPath(failure.Path) {
		return err
	}
	return fmt.Errorf("%w; the path is not shown, because it may be the secret itself", failure.Err)
}

// isPath reports whether text, or its first folder, exists. A slash proves nothing, because base64 has slashes too.
func isPath(text string) bool {
	if _, err := os.Lstat(text); err == nil {
		return true
	}

	slashed := filepath.ToSlash(text)
	relative := strings.TrimLeft(slashed, "/")
	folder, _, hasFolder := strings.Cut(relative, "/")
	if !hasFolder {
		return false
	}
	if folder == "~" {
		return true // a home directory that no shell has expanded
	}

	root := strings.TrimSuffix(slashed, relative)
	_, err := os.Stat(root + folder)
	return err == nil
}
