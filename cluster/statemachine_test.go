package cluster

import (
	"bytes"
	"errors"
	"io"
	"testing"
	"weak"

	"github.com/hashicorp/raft"

	"github.com/semserver/semserver/fsm"
)

type readerFunc func([]byte) (int, error)

func (f readerFunc) Read(p []byte) (int, error) { return f(p) }

func TestOldStateIsFreedBeforeASnapshotIsRead(t *testing.T) {
	var data bytes.Buffer
	if _, err := fsm.New().Snapshot().WriteTo(&data); err != nil {
		t.Fatal(err)
	}
	m := bareNode(testConfig(""), "a").stateMachine
	old := weak.Make(m.state)
	err := m.Restore(io.NopCloser(readerFunc(func(p []byte) (int, error) {
		if old.Value() != nil {
			t.Error("the old state is still in memory")
		}
		return data.Read(p)
	})))
	if err != nil {
		t.Fatal(err)
	}
}

func TestReplacedSessionIsFatal(t *testing.T) {
	var fatal error
	cfg := testConfig("")
	cfg.Fatal = func(err error) { fatal = err }
	m := bareNode(cfg, "a").stateMachine
	for _, step := range []struct {
		process uint64
		want    error
	}{{m.process - 1, nil}, {m.process, nil}, {m.process + 1, errSessionReplaced}} {
		entry := fsm.NewEntry(fsm.NewestVersion, 1)
		entry.Connect("a", step.process, 0)
		if m.Apply(&raft.Log{Term: 1, Data: entry.Seal(0, 0)}); !errors.Is(fatal, step.want) {
			t.Fatalf("got %v, want %v", fatal, step.want)
		}
	}
}
