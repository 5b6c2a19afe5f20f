package testserver

import (
	"net"
	"strconv"
	"testing"
)

func TestFreeAddressesDiffer(t *testing.T) {
	kept := FreeAddr(t)

	// The short tests use more ports than the block has.
	for range 3 {
		t.Run("short", func(t *testing.T) {
			seen := map[string]bool{kept: true}
			for range blockSize / 2 {
				addr := FreeAddr(t)
				if seen[addr] {
					t.Fatalf("got %s twice", addr)
				}
				seen[addr] = true
			}
		})
	}
}

func TestNoPortIsClaimedTwice(t *testing.T) {
	seen := map[string]bool{}
	for range 3 {
		b, err := claimBlock()
		if err != nil {
			t.Fatal(err)
		}
		defer b.claim.Close()
		claimed := b.claim.Addr().String()
		if seen[claimed] {
			t.Errorf("block %s was claimed twice", claimed)
		}
		seen[claimed] = true
	}
}

func TestPortOfAnotherProgramIsSkipped(t *testing.T) {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer l.Close()
	_, text, _ := net.SplitHostPort(FreeAddr(t))
	free, _ := strconv.Atoi(text)
	b := &block{free: []int{l.Addr().(*net.TCPAddr).Port, free}}

	if got, err := b.reserve("127.0.0.1"); got != free || err != nil {
		t.Errorf("got %d, %v, want %d", got, err, free)
	}
	if got, err := b.reserve("127.0.0.1"); err == nil {
		t.Errorf("got %d from an empty block, want an error", got)
	}
}
