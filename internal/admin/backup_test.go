package admin

import (
	"bytes"
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/semserver/semserver/client"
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

	info, err := Backup(t.Context(), connect(t, s.Addr()), &got)

	wantEqual(t, "result", fmt.Sprint(info.Holders, err), "7 <nil>")
	wantEqual(t, "file", got.String(), file)
}

func TestBackupIsVerified(t *testing.T) {
	s := scripted(t, bulk(strings.Replace(sampleBackup(), "item", "mite", 1)))
	_, err := Backup(t.Context(), connect(t, s.Addr()), new(bytes.Buffer))
	wantErr(t, err, backupfile.ErrInvalid)
}

func TestInterruptedBackupIsNotRepeatedIntoTheSameFile(t *testing.T) {
	s := scripted(t, bulk(sampleBackup()+strings.Repeat("x", 1000)))
	network, err := proxy.Start(s.Addr())
	if err != nil {
		t.Fatal(err)
	}
	defer network.Close()
	network.BreakAfter(100, true)

	_, err = Backup(t.Context(), connect(t, network.Addr), new(bytes.Buffer))

	wantErr(t, err, client.ErrUnavailable)
	wantEqual(t, "attempts", len(s.Commands()), 1)
}

func TestRestoreKeepsNotAppliedAndUnknownApart(t *testing.T) {
	const inUse = "-INUSE permits are held\r\n"
	for name, tc := range map[string]struct {
		replies []string
		want    error
	}{
		"every chunk is retried":            {[]string{down, zero, uncertain, zero, testutil.HangUp, one}, nil},
		"an early chunk is uncertain":       {[]string{zero, uncertain}, client.ErrUnavailable},
		"the last chunk is not applied":     {[]string{zero, zero, down}, client.ErrUnavailable},
		"the last chunk is uncertain":       {[]string{zero, zero, uncertain, down}, client.ErrUncertain},
		"another restore has replaced it":   {[]string{zero, zero, conflict}, client.ErrConflict},
		"another restore hides its outcome": {[]string{zero, zero, uncertain, conflict}, client.ErrUncertain},
		"the retry finds permits held":      {[]string{zero, zero, uncertain, inUse}, client.ErrInUse},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			config := client.Config{Addrs: []string{scripted(t, tc.replies...).Addr()}}
			if errors.Is(tc.want, client.ErrUnavailable) || tc.replies[len(tc.replies)-1] == down {
				config.RetryTimeout = 300 * time.Millisecond // the last reply is repeated until then
			}
			c, err := client.New(config)
			if err != nil {
				t.Fatal(err)
			}
			defer c.Close()

			_, err = Restore(t.Context(), c, strings.NewReader(sampleBackup()), false)

			if !errors.Is(err, tc.want) || errors.Is(err, client.ErrUncertain) != errors.Is(tc.want, client.ErrUncertain) {
				t.Errorf("got %v, want %v", err, tc.want)
			}
		})
	}
}

func TestRestoreGoesOnWhileItMakesProgress(t *testing.T) {
	s := scripted(t, zero, testutil.HangUp, zero, one)
	c, err := client.New(client.Config{Addrs: []string{s.Addr()}, RetryTimeout: -1})
	wantErr(t, err, nil)
	defer c.Close()

	summary, err := Restore(t.Context(), c, strings.NewReader(sampleBackup()), false)

	wantErr(t, err, nil)
	wantEqual(t, "holders", summary.Holders, 7)
	wantEqual(t, "the command after the failure", s.Commands()[2], s.Commands()[1])
}
