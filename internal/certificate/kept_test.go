package certificate

import (
	"crypto/x509"
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/semserver/semserver/internal/testutil"
)

const (
	reloaded    = `msg="certificate for tests reloaded"`
	notReloaded = `msg="certificate for tests not reloaded: the former one stays in use"`
)

// keep opens papers that must be valid.
func keep(t *testing.T, p testutil.Papers) (*Kept, *testutil.LogBuffer) {
	t.Helper()
	log := &testutil.LogBuffer{}
	k, err := Open(Files{p.Certificate, p.Key, p.Authority}, Use{
		Whom: "tests", Log: slog.New(slog.NewTextHandler(log, nil)),
		Check: func(id *Identity) error { return id.Valid(time.Now()) },
	})
	if err != nil {
		t.Fatal(err)
	}
	return k, log
}

// settle has the files looked at until they are taken up.
func settle(k *Kept) {
	k.Look()
	k.Look()
}

func TestChangedFilesAreTakenUp(t *testing.T) {
	ours, theirs := testutil.NewAuthority(t), testutil.NewAuthority(t)
	mine := ours.Issue(t, "a")
	k, log := keep(t, mine)
	first := k.Current()
	settle(k)
	if k.Current() != first {
		t.Error("unchanged files: got another identity, want the same")
	}

	theirs.IssueAs(t, filepath.Dir(mine.Key), func(*x509.Certificate) {}, "b")
	settle(k)

	if got := k.Current(); got.Certificate.Leaf.DNSNames[0] != "b" || got.Authorities.Equal(first.Authorities) {
		t.Errorf("got a certificate for %v, want that for b and its authority", got.Certificate.Leaf.DNSNames)
	}
	if log.Count(reloaded) != 1 {
		t.Errorf("got log %q, want one line about it", log)
	}
}

func TestFilesThatCannotServeAreNotTakenUp(t *testing.T) {
	ca := testutil.NewAuthority(t)
	for name, spoil := range map[string]func(testutil.Papers){
		"garbage":         func(p testutil.Papers) { testutil.WritePEM(t, p.Certificate, "CERTIFICATE", []byte("garbage")) },
		"another key":     func(p testutil.Papers) { swap(t, p.Key, ca.Issue(t, "a").Key) },
		"no authority":    func(p testutil.Papers) { testutil.WritePEM(t, p.Authority, "NOTHING", nil) },
		"checked, denied": func(p testutil.Papers) { ca.IssueAs(t, filepath.Dir(p.Key), testutil.Expired, "a") },
		"gone":            func(p testutil.Papers) { os.Remove(p.Key) },
		"endless":         func(p testutil.Papers) { os.Remove(p.Key); os.Symlink("/dev/zero", p.Key) },
	} {
		t.Run(name, func(t *testing.T) {
			mine := ca.Issue(t, "a")
			k, log := keep(t, mine)
			first := k.Current()
			for round := range 3 {
				spoil(mine)
				settle(k)
				k.Look()
				if got := log.Count(notReloaded); got != round+1 || k.Current() != first {
					t.Fatalf("got %d complaints, want %d, one for each change, and the first identity:\n%s", got, round+1, log)
				}
				os.Remove(mine.Key)
				ca.IssueAs(t, filepath.Dir(mine.Key), func(*x509.Certificate) {}, "a")
				settle(k)
				first = k.Current()
			}
			if got := log.Count(reloaded); got != 3 {
				t.Errorf("got %d files taken up, want 3:\n%s", got, log)
			}
		})
	}
}

// swap puts another file in the place of one.
func swap(t *testing.T, name, by string) {
	t.Helper()
	if err := os.Rename(by, name); err != nil {
		t.Fatal(err)
	}
}

// As with clocks that differ: what could not be used serves when its time has come.
func TestACertificateIsTakenUpWhenItBecomesValid(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ca := testutil.NewAuthority(t)
		mine := ca.Issue(t, "a")
		k, log := keep(t, mine)
		done := make(chan struct{})
		ctx := t.Context()
		go func() { defer close(done); k.Watch(ctx) }()
		former := k.Current()

		ca.IssueAs(t, filepath.Dir(mine.Key), func(c *x509.Certificate) { c.NotBefore = time.Now().Add(time.Minute) }, "a")
		time.Sleep(30 * time.Second)
		if got := k.Current(); got != former || log.Count("not yet valid") != 1 {
			t.Errorf("before: got another or %q, want the former one and one complaint", log)
		}
		time.Sleep(40 * time.Second)
		if got := k.Current(); got == former {
			t.Errorf("after: got the former one, want the new one: %s", log)
		}
	})
}

func TestFilesThatAreNoIdentityAreRefusedByName(t *testing.T) {
	p := testutil.NewAuthority(t).Issue(t, "a")
	other := testutil.NewAuthority(t).Issue(t, "a")
	for _, c := range []struct {
		files Files
		want  string
	}{
		{Files{"/nowhere", p.Key, ""}, "read certificate for tests: stat /nowhere"},
		{Files{p.Certificate, other.Key, ""}, "certificate " + p.Certificate + " and key " + other.Key},
		{Files{p.Certificate, p.Key, p.Key}, "CA " + p.Key + " holds no certificate"},
	} {
		if _, err := Open(c.files, Use{Whom: "tests"}); err == nil || !strings.Contains(err.Error(), c.want) {
			t.Errorf("got %v, want an error with %q", err, c.want)
		}
	}
}
