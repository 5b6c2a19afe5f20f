package secretfile

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"runtime"
	"strings"
	"testing"
)

func writeFile(t *testing.T, text string) string {
	t.Helper()
	path := filepath.Join(t.TempDir(), "file")
	if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	return path
}

// utf16 encodes ASCII as Windows PowerShell 5 does.
func utf16(text string) string {
	return markUTF16LE + strings.Join(strings.Split(text, ""), "\x00") + "\x00"
}

func wantError(t *testing.T, input string, err error, want string) {
	t.Helper()
	if err == nil || !strings.Contains(err.Error(), want) || strings.Contains(err.Error(), "hunter2") {
		t.Errorf("%.60q: got %v, want an error with %q and without the secret", input, err, want)
	}
}

func TestPasswordIsTheFirstLine(t *testing.T) {
	token := strings.Repeat("x", 10_000)
	for text, want := range map[string]string{
		"hunter2":                    "hunter2",
		"hunter2\r\n\r\n":            "hunter2",
		"hunter2\n# changed in May":  "hunter2",
		"#hunter2\n\n":               "#hunter2",
		"correct horse battery\n":    "correct horse battery",
		"//base64+that\nis/wrapped=": "//base64+that",
		"pässwörd\n":                 "pässwörd",
		token:                        token,
	} {
		if got, err := ReadPassword(writeFile(t, text)); got != want || err != nil {
			t.Errorf("%.60q: got %.60q, %v", text, got, err)
		}
	}
}

func TestFirstLineThatIsNoSecretIsRejected(t *testing.T) {
	const header = "# Managed by Puppet\r\n"
	for want, texts := range map[string][]string{
		"comment": {
			header + "hunter2", header, markUTF8 + header, utf16(header + "hunter2"), "#\n\nhunter2", "  ;generated\nhunter2",
			"// do not edit\nhunter2", "Password for production:\nhunter2", "-----BEGIN OPENSSH PRIVATE KEY-----\nhunter2",
		},
		"is empty":    {"", "\nhunter2", " \t\r\nhunter2", markUTF8 + "\r\n"},
		"longer than": {strings.Repeat("hunter2", maxLine)},
	} {
		for _, text := range texts {
			_, err := Read(writeFile(t, text))
			wantError(t, text, err, want)
		}
	}
}

// Nobody types a cluster secret, and the other nodes use the same bytes.
func TestInvisibleCharactersAreRejectedOnlyInAPassword(t *testing.T) {
	for text, want := range map[string]string{
		markUTF8 + "hunter2": "byte order mark",
		utf16("hunter2"):     "UTF-16",
		utf16("hunter2")[2:]: "UTF-16",
		"hunter2 ":           "white space",
		"hunter2\u00a0":      "white space",
		"\thunter2":          "white space",
		"#\x80 \x00":         "binary",
	} {
		path := writeFile(t, text+"\n")
		_, err := ReadPassword(path)
		wantError(t, text, err, want)

		if got, err := Read(path); got != text || err != nil {
			t.Errorf("%q: got the secret %q, %v", text, got, err)
		}
	}
}

func TestReadDoesNotWaitForTheEndOfAPipe(t *testing.T) {
	if runtime.GOOS == "windows" {
		t.Skip("needs /dev/fd")
	}
	r, w, err := os.Pipe()
	if err != nil {
		t.Fatal(err)
	}
	defer r.Close()
	defer w.Close()

	w.WriteString("two words\n")
	if got, err := Read(fmt.Sprint("/dev/fd/", r.Fd())); got != "two words" || err != nil {
		t.Errorf("got %q, %v", got, err)
	}
}

func TestMissingFileIsNamedOnlyIfItsFirstFolderExists(t *testing.T) {
	dir := t.TempDir()
	t.Chdir(dir)
	if err := os.Mkdir("secrets", 0o700); err != nil {
		t.Fatal(err)
	}

	for _, path := range []string{"./password", "secrets/a/password", "~/password", filepath.Join(dir, "a", "password")} {
		_, err := Read(path)
		wantError(t, path, err, path)
	}
	for _, secret := range []string{"hunter2", "/hunter2", "//hunter2", "ab/hunter2", "/hunter2/ab", strings.Repeat("hunter2", 100)} {
		_, err := Read(secret)
		wantError(t, secret, err, "not shown")
	}
	if _, err := Read("hunter2"); !errors.Is(err, fs.ErrNotExist) {
		t.Errorf("got %v, want it to keep its cause", err)
	}
}
