package storage

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"hash/crc32"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/hashicorp/raft"
	"go.uber.org/goleak"
)

const (
	pageSize         = 4096
	testSegmentBytes = 256 << 10
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

func must(t *testing.T, errs ...error) {
	t.Helper()
	if err := errors.Join(errs...); err != nil {
		t.Fatal(err)
	}
}

func openWith(t *testing.T, opts Options) *Store {
	t.Helper()
	opts.SegmentBytes = testSegmentBytes
	s, err := Open(opts)
	must(t, err)
	t.Cleanup(func() { s.Close() })
	return s
}

func open(t *testing.T, dir string) *Store {
	t.Helper()
	return openWith(t, Options{Dir: dir})
}

// newStore returns an empty store whose term is above that of all test entries.
func newStore(t *testing.T) *Store {
	t.Helper()
	s := open(t, t.TempDir())
	must(t, s.Stable.SetUint64([]byte(termKey), 9))
	return s
}

// crashCopy returns a copy of the directory as kill -9 would leave it.
func crashCopy(t *testing.T, s *Store) string {
	t.Helper()
	dir := t.TempDir()
	must(t, os.CopyFS(dir, os.DirFS(s.dir)))
	return dir
}

// entries returns commands of about 1 KB each.
func entries(term, from, to uint64) (all []*raft.Log) {
	for i := from; i <= to; i++ {
		all = append(all, &raft.Log{Index: i, Term: term, Data: bytes.Repeat(fmt.Appendf(nil, "%4d%6d", term, i), 100)})
	}
	return all
}

// write appends entries in batches of two.
func write(t *testing.T, s *Store, term, from, to uint64) {
	t.Helper()
	for batch := range slices.Chunk(entries(term, from, to), 2) {
		must(t, s.Log.StoreLogs(batch))
	}
}

func takeSnapshot(t *testing.T, s *Store, index, term uint64) {
	t.Helper()
	sink, err := s.Snapshots.Create(raft.SnapshotVersionMax, index, term, raft.Configuration{}, 1, nil)
	must(t, err)
	_, err = sink.Write([]byte("state"))
	must(t, err, sink.Close())
}

// wantLog checks the complete content of the log.
func wantLog(t *testing.T, s *Store, parts ...[]*raft.Log) {
	t.Helper()
	var wantFirst, wantLast uint64
	for _, want := range slices.Concat(parts...) {
		var got raft.Log
		err := s.Log.GetLog(want.Index, &got)
		if err != nil || got.Term != want.Term || !bytes.Equal(got.Data, want.Data) || len(got.Extensions) > 0 {
			t.Fatalf("entry %d: got %.10q with extensions %q (%v), want %.10q", want.Index, got.Data, got.Extensions, err, want.Data)
		}
		wantFirst, wantLast = cmp.Or(wantFirst, want.Index), want.Index
	}
	first, firstErr := s.Log.FirstIndex()
	last, lastErr := s.Log.LastIndex()
	must(t, firstErr, lastErr)
	if first != wantFirst || last != wantLast {
		t.Fatalf("log has entries %d to %d, want %d to %d", first, last, wantFirst, wantLast)
	}
}

// wantRefusal checks that Open fails twice and changes no file.
func wantRefusal(t *testing.T, opts Options, want string) {
	t.Helper()
	before := checksums(t, opts.Dir)
	for range 2 {
		s, err := Open(opts)
		if err == nil {
			must(t, s.Close())
		}
		if err == nil || !strings.Contains(err.Error(), want) {
			t.Fatalf("Open: got %v, want an error containing %q", err, want)
		}
	}
	if after := checksums(t, opts.Dir); !maps.Equal(before, after) {
		t.Errorf("Open changed files:\nbefore %v\nafter  %v", before, after)
	}
}

func checksums(t *testing.T, dir string) map[string]uint32 {
	t.Helper()
	sums := map[string]uint32{}
	must(t, filepath.WalkDir(dir, func(path string, d fs.DirEntry, err error) error {
		switch {
		case err != nil || d.IsDir():
		case d.Name() == stableFile: // raft-boltdb commits an empty transaction when it opens
			sums[path] = 0
		default:
			sums[path] = crc32.ChecksumIEEE(readFile(t, path))
		}
		return err
	}))
	return sums
}

func readFile(t *testing.T, path string) []byte {
	t.Helper()
	data, err := os.ReadFile(path)
	must(t, err)
	return data
}

func overwrite(t *testing.T, path string, offset int, data []byte) {
	t.Helper()
	f, err := os.OpenFile(path, os.O_WRONLY, 0)
	must(t, err)
	_, err = f.WriteAt(data, int64(offset))
	must(t, err, f.Close())
}

// find returns the n-th file in dir that matches pattern.
func find(t *testing.T, dir, pattern string, n int) string {
	t.Helper()
	paths, err := filepath.Glob(filepath.Join(dir, pattern))
	if len(paths) <= n {
		t.Fatalf("%s matches %v (%v), want more than %d files", pattern, paths, err, n)
	}
	return paths[n]
}

func segmentPath(t *testing.T, dir string, n int) string {
	t.Helper()
	return find(t, dir, "wal/*.wal", n)
}

// usedBytes returns the written part of the n-th segment.
func usedBytes(t *testing.T, dir string, n int) []byte {
	t.Helper()
	data := readFile(t, segmentPath(t, dir, n))
	return data[:(len(bytes.TrimRight(data, "\x00"))+7)&^7]
}
