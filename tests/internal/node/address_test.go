package node

import "testing"

func TestFreeAddressesDiffer(t *testing.T) {
	seen := map[string]bool{}
	for range blockSize - 1 {
		addr, err := FreeAddrOn("127.0.9.1")
		if err != nil {
			t.Fatal(err)
		}
		if seen[addr] {
			t.Fatalf("got %s twice", addr)
		}
		seen[addr] = true
	}
}

func TestNoPortIsClaimedTwice(t *testing.T) {
	seen := map[int]bool{}
	for range 5 {
		b, err := claimBlock()
		if err != nil {
			t.Fatal(err)
		}
		defer b.claim.Close()
		if seen[b.first] {
			t.Errorf("block %d was claimed twice", b.first)
		}
		seen[b.first] = true
	}
}
