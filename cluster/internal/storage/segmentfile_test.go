package storage

import (
	"bytes"
	"math/rand/v2"
	"os"
	"path/filepath"
	"testing"
)

func TestZeroingAheadKeepsDataAndFileSize(t *testing.T) {
	const size = 3*zeroAheadBytes + 1000
	dir := t.TempDir()
	if err := os.WriteFile(filepath.Join(dir, "segment"), make([]byte, size), 0o600); err != nil {
		t.Fatal(err)
	}
	random := rand.NewChaCha8([32]byte{1})
	sizes := rand.New(random)
	want := make([]byte, size)
	for at := 0; at < size; {
		f, err := openSegment(dir, "segment") // as after a restart
		if err != nil {
			t.Fatal(err)
		}
		for range 5 {
			part := want[at:min(size, at+1+sizes.IntN(2*largeWrite))]
			random.Read(part)
			if n, err := f.WriteAt(part, int64(at)); n != len(part) || err != nil {
				t.Fatalf("write %d bytes at %d: %d, %v", len(part), at, n, err)
			}
			at += len(part)
		}
		if err := f.Sync(); err != nil {
			t.Fatal(err)
		}
		if err := f.Close(); err != nil {
			t.Fatal(err)
		}
		got, err := os.ReadFile(filepath.Join(dir, "segment"))
		if err != nil {
			t.Fatal(err)
		}
		if !bytes.Equal(got, want) {
			t.Fatalf("the file differs from what was written up to %d, or has %d bytes instead of %d", at, len(got), size)
		}
	}
}
