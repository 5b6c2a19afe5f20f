package client

import (
	"bytes"
	"errors"
	"fmt"
	"strings"
	"testing"

	"github.com/semserver/semserver/internal/backupfile"
	"github.com/semserver/semserver/internal/testing/proxy"
	"github.com/semserver/semserver/internal/testing/testutil"
)

// sampleBackup returns a backup of three chunks.
func sampleBackup() string {
	var file strings.Builder
	w := backupfile.NewWriter(&file, backupfile.Summary{Holders: 7})
	w.Add([]byte("item"))
	_, _ = w.Finish() // a strings.Builder cannot fail
	return file.String()
}

func bulk(s string) string { return fmt.Sprintf("$%d\r\n%s\r\n", len(s), s) }

func TestBackupRetriesUntilItHasStarted(t *testing.T) {
	file := sampleBackup()
	s := scripted(t, down, testutil.HangUp, bulk(file))
	var got bytes.Buffer

	info, err := connect(t, s.Addr()).Backup(t.Context(), &got)

	wantEqual(t, "result", fmt.Sprint(info.Holders, err), "7 <nil>")
	wantEqual(t, "file", got.String(), file)
}

func TestBackupIsVerified(t *testing.T) {
	s := scripted(t, bulk(strings.Replace(sampleBackup(), "item", "mite", 1)))
	_, err := connect(t, s.Addr()).Backup(t.Context(), new(bytes.Buffer))
	wantErr(t, err, ErrInvalidBackup)
}

func TestInterruptedBackupIsNotRepeatedIntoTheSameFile(t *testing.T) {
	s := scripted(t, bulk(sampleBackup()+strings.Repeat("x", 1000)))
	network, err := proxy.Start(s.Addr())
	if err != nil {
		t.Fatal(err)
	}
	defer network.Close()
	network.BreakAfter(100, true)

	_, err = connect(t, network.Addr).Backup(t.Context(), new(bytes.Buffer))

	wantErr(t, err, ErrUnavailable)
	wantEqual(t, "attempts", len(s.Commands()), 1)
}

func TestRestoreKeepsNotAppliedAndUnknownApart(t *testing.T) {
	const inUse = "-INUSE permits are held\r\n"
	for name, tc := range map[string]struct {
		replies []string
		want    error
	}{
		"every chunk is retried":            {[]string{down, zero, uncertain, zero, testutil.HangUp, one}, nil},
		"an early chunk is uncertain":       {[]string{zero, uncertain}, ErrUnavailable},
		"the last chunk is not applied":     {[]string{zero, zero, down}, ErrUnavailable},
		"the last chunk is uncertain":       {[]string{zero, zero, uncertain, down}, ErrUncertain},
		"another restore has replaced it":   {[]string{zero, zero, conflict}, ErrConflict},
		"another restore hides its outcome": {[]string{zero, zero, uncertain, conflict}, ErrUncertain},
		"the retry finds permits held":      {[]string{zero, zero, uncertain, inUse}, ErrInUse},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			config := Config{Addrs: []string{scripted(t, tc.replies...).Addr()}}
			if errors.Is(tc.want, ErrUnavailable) || tc.replies[len(tc.replies)-1] == down {
				config.RetryTimeout = 3 * retryDelay // the last reply is repeated until then
			}
			c, err := New(config)
			if err != nil {
				t.Fatal(err)
			}
			defer c.Close()

			_, err = c.Restore(t.Context(), strings.NewReader(sampleBackup()), false)

			if !errors.Is(err, tc.want) || errors.Is(err, ErrUncertain) != errors.Is(tc.want, ErrUncertain) {
				t.Errorf("got %v, want %v", err, tc.want)
			}
		})
	}
}
