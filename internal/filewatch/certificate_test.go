package filewatch

import (
	"crypto/x509"
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/semserver/semserver/internal/testing/testutil"
)

const (
	reloaded    = `msg="certificate for tests reloaded"`
	notReloaded = `msg="certificate for tests not reloaded; keeping the previous one"`
)

func mustOpen(t *testing.T, p testutil.CertFiles) (*Certificate, *testutil.LogBuffer) {
	t.Helper()
	log := &testutil.LogBuffer{}
	w, err := OpenCertificate(CertFiles{p.Certificate, p.Key, p.Authority}, CertOptions{
		Purpose: "tests", Logger: slog.New(slog.NewTextHandler(log, nil)),
		Check: func(b *Bundle) error { return b.CheckValidity(time.Now()) },
	})
	if err != nil {
		t.Fatal(err)
	}
	return w, log
}

func pollTwice(w *Certificate) {
	w.Poll()
	w.Poll()
}

func TestCertificateIsReloaded(t *testing.T) {
	ours, theirs := testutil.NewAuthority(t), testutil.NewAuthority(t)
	files := ours.Issue(t, "a")
	w, log := mustOpen(t, files)
	first := w.Current()
	pollTwice(w)
	if w.Current() != first {
		t.Error("unchanged files: got another bundle, want the same")
	}

	theirs.IssueAs(t, filepath.Dir(files.Key), func(*x509.Certificate) {}, "b")
	pollTwice(w)

	if got := w.Current(); got.Certificate.Leaf.DNSNames[0] != "b" || got.CAs.Equal(first.CAs) {
		t.Errorf("got a certificate for %v, want that for b and its authority", got.Certificate.Leaf.DNSNames)
	}
	if log.Count(reloaded) != 1 {
		t.Errorf("got log %q, want one line about it", log)
	}
}

func TestInvalidCertificateFilesAreNotLoaded(t *testing.T) {
	ca := testutil.NewAuthority(t)
	for name, corrupt := range map[string]func(testutil.CertFiles){
		"garbage":      func(p testutil.CertFiles) { testutil.WritePEM(t, p.Certificate, "CERTIFICATE", []byte("garbage")) },
		"another key":  func(p testutil.CertFiles) { swap(t, p.Key, ca.Issue(t, "a").Key) },
		"no authority": func(p testutil.CertFiles) { testutil.WritePEM(t, p.Authority, "NOTHING", nil) },
		"expired":      func(p testutil.CertFiles) { ca.IssueAs(t, filepath.Dir(p.Key), testutil.Expired, "a") },
		"gone":         func(p testutil.CertFiles) { os.Remove(p.Key) },
		"endless":      func(p testutil.CertFiles) { os.Remove(p.Key); os.Symlink("/dev/zero", p.Key) },
	} {
		t.Run(name, func(t *testing.T) {
			files := ca.Issue(t, "a")
			w, log := mustOpen(t, files)
			first := w.Current()
			for round := range 3 {
				corrupt(files)
				pollTwice(w)
				w.Poll()
				if got := log.Count(notReloaded); got != round+1 || w.Current() != first {
					t.Fatalf("got %d errors, want %d, one for each change, and the first bundle:\n%s", got, round+1, log)
				}
				os.Remove(files.Key)
				ca.IssueAs(t, filepath.Dir(files.Key), func(*x509.Certificate) {}, "a")
				pollTwice(w)
				first = w.Current()
			}
			if got := log.Count(reloaded); got != 3 {
				t.Errorf("got %d reloads, want 3:\n%s", got, log)
			}
		})
	}
}

func swap(t *testing.T, name, by string) {
	t.Helper()
	if err := os.Rename(by, name); err != nil {
		t.Fatal(err)
	}
}

// This happens if the clock of the CA is ahead.
func TestCertificateIsLoadedOnceItIsValid(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ca := testutil.NewAuthority(t)
		files := ca.Issue(t, "a")
		w, log := mustOpen(t, files)
		done := make(chan struct{})
		ctx := t.Context()
		go func() { defer close(done); w.Watch(ctx) }()
		previous := w.Current()

		ca.IssueAs(t, filepath.Dir(files.Key), func(c *x509.Certificate) { c.NotBefore = time.Now().Add(time.Minute) }, "a")
		time.Sleep(30 * time.Second)
		if got := w.Current(); got != previous || log.Count("not yet valid") != 1 {
			t.Errorf("before: got log %q, want the previous bundle and one error", log)
		}
		time.Sleep(40 * time.Second)
		if got := w.Current(); got == previous {
			t.Errorf("after: got the previous bundle, want the new one: %s", log)
		}
	})
}

func TestOpenErrorNamesTheFile(t *testing.T) {
	p := testutil.NewAuthority(t).Issue(t, "a")
	other := testutil.NewAuthority(t).Issue(t, "a")
	for _, c := range []struct {
		files CertFiles
		want  string
	}{
		{CertFiles{"/nowhere", p.Key, ""}, "read certificate for tests: stat /nowhere"},
		{CertFiles{p.Certificate, other.Key, ""}, "certificate " + p.Certificate + " and key " + other.Key},
		{CertFiles{p.Certificate, p.Key, p.Key}, "CA file " + p.Key + " contains no certificate"},
	} {
		if _, err := OpenCertificate(c.files, CertOptions{Purpose: "tests"}); err == nil || !strings.Contains(err.Error(), c.want) {
			t.Errorf("got %v, want an error with %q", err, c.want)
		}
	}
}
