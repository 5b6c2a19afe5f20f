package backupfile

import (
	"bytes"
	"encoding/binary"
	"errors"
	"io"
	"slices"
	"strings"
	"testing"
	"testing/iotest"
)

var sampleSummary = Summary{Version: 1, Created: 2, Clock: 3, LastToken: 4, TokenLead: 5, Semaphores: 6, Holders: 7, InUse: 8}

func write(t *testing.T, items ...[]byte) []byte {
	t.Helper()
	var file bytes.Buffer
	w := NewWriter(&file, sampleSummary)
	for _, item := range items {
		w.Add(item)
	}
	size, err := w.Finish()
	if err != nil || size != int64(file.Len()) {
		t.Fatalf("got size %d and error %v, want %d", size, err, file.Len())
	}
	return file.Bytes()
}

// wantRejected checks that a reader of file gets an error, and never gets a last chunk that it could act on.
func wantRejected(t *testing.T, file []byte, message string) {
	t.Helper()
	for chunk, err := range Chunks(bytes.NewReader(file)) {
		if chunk.Kind == Last {
			t.Fatalf("got the last chunk of %.200q, want an error", file)
		}
		if err != nil && (!errors.Is(err, ErrInvalid) || !strings.Contains(err.Error(), message)) {
			t.Fatalf("got %v, want ErrInvalid with %q", err, message)
		}
	}
	if _, err := Verify(bytes.NewReader(file)); err == nil {
		t.Fatalf("Verify accepted %.200q", file)
	}
}

func TestItemsAreNeverSplit(t *testing.T) {
	file := write(t, make([]byte, maxPayload-1), []byte("a"), []byte("b"), make([]byte, maxPayload))

	var sizes []int
	for chunk, err := range Chunks(iotest.OneByteReader(bytes.NewReader(file))) {
		if err != nil {
			t.Fatal(err)
		}
		if chunk.Kind != Middle && chunk.Summary != sampleSummary {
			t.Errorf("got %+v, want %+v", chunk.Summary, sampleSummary)
		}
		sizes = append(sizes, len(chunk.Items))
	}
	if want := []int{0, maxPayload, 1, maxPayload, 0}; !slices.Equal(sizes, want) {
		t.Errorf("got payloads of %v bytes, want %v", sizes, want)
	}
}

func TestOversizedItemIsAnError(t *testing.T) {
	w := NewWriter(io.Discard, sampleSummary)
	added := w.Add(make([]byte, maxPayload+1))
	if _, err := w.Finish(); added || err == nil {
		t.Errorf("got %v and %v, want false and an error", added, err)
	}
}

func TestAnyDamageIsDetected(t *testing.T) {
	file := write(t, []byte("an item"))
	for i := range file {
		wantRejected(t, file[:i], "truncated")
		for _, bit := range []byte{1, 0x80} {
			damaged := bytes.Clone(file)
			damaged[i] ^= bit
			wantRejected(t, damaged, "")
		}
	}
	wantRejected(t, append(bytes.Clone(file), '\n'), "other data follows")
	wantRejected(t, []byte("#!/bin/sh"), "does not come from semctl backup")

	file[len(magic)]++
	wantRejected(t, file, "has format 2")
}

func TestIntactChunksMustBelongTogether(t *testing.T) {
	a := write(t, []byte("a"))
	b := write(t, []byte("b"))
	last := len(a) - (2*u32Size + headerSize + binary.Size(Summary{}))
	middle := last - (2*u32Size + headerSize + 1)

	wantRejected(t, slices.Concat(a[:middle], a[last:]), "chunk 1 is missing")
	wantRejected(t, slices.Concat(a[:last], b[last:]), "chunk 2 is missing")
}

func TestReadErrorIsNotBlamedOnTheBackup(t *testing.T) {
	file := write(t, []byte("an item"))
	failure := errors.New("disk failure")
	for n := range len(file) + 1 {
		_, err := Verify(io.MultiReader(bytes.NewReader(file[:n]), iotest.ErrReader(failure)))
		if !errors.Is(err, failure) {
			t.Fatalf("after %d bytes: got %v, want %v", n, err, failure)
		}
	}
}
