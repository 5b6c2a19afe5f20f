//go:build sdk

package sdk

import (
	"strings"
	"testing"

	"github.com/semserver/semserver/internal/backupfile"
)

// restore replaces the state by a reply to SEM.BACKUP.
func (f *fixture) restore(backup string) {
	f.Helper()
	for chunk, err := range backupfile.Chunks(strings.NewReader(backup)) {
		f.must(err)
		f.do("SEM.RESTORE", "id", string(chunk.Data), "FORCE")
	}
}

func TestWaitersQueueAgainAfterRestore(t *testing.T) {
	run(t, setup{modes: "one three"}, func(f *fixture) {
		f.setCapacity("s", 0)
		backup := f.do("SEM.BACKUP").(string)
		tasks := f.enqueueMany(f.client(), 3, "s")

		f.restore(backup)

		f.await("s", "waiters", 3)
		f.setCapacity("s", 1)
		f.finishAll(tasks)
	})
}
