package fsm

import (
	"bytes"
	"math"
	"reflect"
	"testing"
	"unsafe"

	"pgregory.net/rapid"

	"github.com/semserver/semserver/internal/backupfile"
	"github.com/semserver/semserver/semaphore"
)

// decodeBackup returns the summary and the items of a valid backup.
func decodeBackup(t fataler, file []byte) (summary backupfile.Summary, items []*backupItem) {
	t.Helper()
	for chunk, err := range backupfile.Chunks(bytes.NewReader(file)) {
		if err != nil {
			t.Fatalf("read backup: %v", err)
		}
		summary = chunk.Summary // the last chunk has one
		for r := borrow(chunk.Items); len(r.rest) > 0; {
			item := new(backupItem)
			r.message(item)
			items = append(items, item)
		}
	}
	return summary, items
}

// scalarsOf returns all numbers and flags that v leads to, in a form that can be set even if they are not exported.
func scalarsOf(v reflect.Value) (scalars []reflect.Value) {
	switch {
	case v.Kind() == reflect.Pointer && !v.IsNil():
		return scalarsOf(v.Elem())
	case v.Kind() == reflect.Struct:
		for i := range v.NumField() {
			scalars = append(scalars, scalarsOf(v.Field(i))...)
		}
	case v.Kind() == reflect.Slice:
		for i := range v.Len() {
			scalars = append(scalars, scalarsOf(v.Index(i))...)
		}
	case v.CanInt() || v.CanUint() || v.Kind() == reflect.Bool:
		return []reflect.Value{reflect.NewAt(v.Type(), unsafe.Pointer(v.UnsafeAddr())).Elem()}
	}
	return scalars
}

func setToExtreme(g *generator, scalar reflect.Value) {
	n := pick[int64](g, 0, 1, 2, -1, 1000, semaphore.MaxCapacity, int64(semaphore.MaxDuration), 1<<62, math.MaxInt64-1, math.MaxInt64, math.MinInt64)
	switch {
	case scalar.CanInt():
		scalar.SetInt(n)
	case scalar.CanUint():
		scalar.SetUint(uint64(n))
	default:
		scalar.SetBool(!scalar.Bool())
	}
}

// FuzzRestore changes bytes, so it rarely finds a field that the encoding has left out as zero. This test changes fields.
// If the backup is accepted, a replica that restarts after each later entry must agree with one that does not. Its
// state is not even badly scheduled, because a restore takes no waiters and chooses the place of each group anew.
func TestCraftedBackupCannotCrashOrSplitTheReplicas(t *testing.T) {
	rapid.Check(t, func(rt *rapid.T) {
		g := newGenerator(NewestVersion, seededIntN(rapid.Uint64().Draw(rt, "seed")))
		source := New()
		for range g.n(5, 30) {
			g.step(source).apply(rt, source, nil)
		}
		summary, items := decodeBackup(rt, backupOf(rt, source))
		scalars := scalarsOf(reflect.ValueOf(items))
		for range min(g.n(1, 3), len(scalars)) {
			setToExtreme(g, pick(g, scalars...))
		}
		var encoded []byte
		for _, item := range items {
			encoded = appendMessage(encoded, item)
		}

		running := New()
		applyAll(rt, running, 0, requestsOf(rt, fileOf(summary, encoded), "id", true)...)
		if running.lastRestore == "" {
			return
		}

		g = newGenerator(NewestVersion, g.intN)
		for range 20 {
			restarted := mustReadSnapshot(rt, snapshotOf(rt, running))
			step := g.step(running)
			step.apply(rt, running, wantAll)
			step.apply(rt, restarted, nil)
			if !bytes.Equal(snapshotOf(rt, running), snapshotOf(rt, restarted)) {
				rt.Fatalf("the replicas differ")
			}
		}
	})
}
