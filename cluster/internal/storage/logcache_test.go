package storage

import (
	"errors"
	"testing"

	"github.com/hashicorp/raft"
)

func TestLogCacheIsBounded(t *testing.T) {
	const written = 100
	for size, want := range map[int]uint64{1: maxCachedEntries, maxCachedBytes / 8: 8, maxCachedBytes: minCachedEntries} {
		cache := &logCache{LogStore: raft.NewInmemStore()}
		data := make([]byte, size)
		for index := uint64(1); index <= written; index++ {
			if err := cache.StoreLog(&raft.Log{Index: index, Data: data}); err != nil {
				t.Fatal(err)
			}
		}

		oldest := written - want + 1
		if cache.find(oldest) == nil || cache.find(oldest-1) != nil {
			t.Errorf("entries of %d bytes: got %d cached, want the last %d", size, len(cache.entries), want)
		}
		var entry raft.Log
		if err := cache.GetLog(1, &entry); err != nil || entry.Index != 1 {
			t.Errorf("got entry %d and error %v, want entry 1 from the store", entry.Index, err)
		}
	}
}

func TestLogCacheForgetsDeletedEntries(t *testing.T) {
	cache := &logCache{LogStore: raft.NewInmemStore()}
	if err := errors.Join(cache.StoreLog(&raft.Log{Index: 1}), cache.DeleteRange(1, 1)); err != nil {
		t.Fatal(err)
	}
	if err := cache.GetLog(1, new(raft.Log)); !errors.Is(err, raft.ErrLogNotFound) {
		t.Errorf("got %v, want ErrLogNotFound", err)
	}
}
