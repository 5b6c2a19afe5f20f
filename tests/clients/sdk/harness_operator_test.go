//go:build sdk

package sdk

import (
	"crypto/tls"
	"fmt"
	"slices"

	"github.com/semserver/semserver/internal/testing/resptest"
)

// The operator prepares and observes the servers. It sends raw commands, because the Go client is under test.

// try sends a command to the last node, and repeats it until that node can serve it. An error reply is a resptest.Error.
func (f *fixture) try(args ...any) (reply any) {
	f.Helper()
	f.poll(func() error {
		var err error
		reply, err = f.sendOnce(args)
		if err != nil {
			f.disconnectOperator()
			return fmt.Errorf("%v: %w", args, err)
		}
		return nil
	})
	return reply
}

// sendOnce returns an error if the command should be repeated.
func (f *fixture) sendOnce(args []any) (any, error) {
	if f.operator == nil {
		if err := f.connectOperator(); err != nil {
			return nil, err
		}
	}
	reply, err := f.operator.Do(args...)
	if err != nil {
		return nil, err
	}
	rejection, rejected := reply.(resptest.Error)
	if rejected && slices.Contains([]string{"CLUSTERDOWN", "UNCERTAIN", "SHUTDOWN"}, rejection.Code()) {
		return nil, rejection
	}
	return reply, nil
}

func (f *fixture) connectOperator() (err error) {
	addr := f.lastNodeAddr()
	if f.setup.tls {
		f.operator, err = resptest.DialTLS(addr, &tls.Config{InsecureSkipVerify: true})
	} else {
		f.operator, err = resptest.Dial(addr)
	}
	if err != nil {
		return err
	}
	if f.setup.acl {
		_, err = f.operator.Do("AUTH", "admin", password)
	}
	return err
}

func (f *fixture) disconnectOperator() {
	if f.operator != nil {
		f.operator.Close()
		f.operator = nil
	}
}

// do is like try, for a command that must succeed.
func (f *fixture) do(args ...any) any {
	f.Helper()
	reply := f.try(args...)
	if err, rejected := reply.(resptest.Error); rejected {
		f.Fatalf("%v: %v", args, err)
	}
	return reply
}

// setCapacity creates or resizes a semaphore. With capacity 0, all requests wait.
func (f *fixture) setCapacity(name string, capacity int) {
	f.Helper()
	if resptest.IsError(f.try("SEM.RESIZE", name, capacity), "NOSEM") {
		f.do("SEM.CREATE", name, capacity)
	}
}

func (f *fixture) setLeader(id string) {
	f.Helper()
	f.poll(func() error {
		if err, rejected := f.try("SEM.NODE", "TRANSFER", id).(resptest.Error); rejected {
			return err
		}
		return nil
	})
}

// acquire takes a free permit for the operator.
func (f *fixture) acquire(name, holder string, options ...any) resptest.Grant {
	f.Helper()
	grant, err := resptest.AsGrant(f.do(append([]any{"SEM.ACQUIRE", name, "HOLDER", holder}, options...)...))
	f.must(err)
	return grant
}

// revoke releases the permit of a task behind its back.
func (f *fixture) revoke(name string, t *task) {
	f.Helper()
	f.do("SEM.RELEASE", name, t.holder)
}

// info returns a field of SEM.INFO.
func (f *fixture) info(name, field string) int64 {
	f.Helper()
	fields := f.do("SEM.INFO", name).([]any)
	i := slices.Index(fields, any(field))
	if i < 0 {
		f.Fatalf("SEM.INFO has no field %q", field)
	}
	return fields[i+1].(int64)
}

// wantInfo checks a field of SEM.INFO.
func (f *fixture) wantInfo(name, field string, want int64) {
	f.Helper()
	if got := f.info(name, field); got != want {
		f.Errorf("%s of %q: got %d, want %d", field, name, got, want)
	}
}

// await waits for a field of SEM.INFO to reach a minimum.
func (f *fixture) await(name, field string, want int64) {
	f.Helper()
	f.poll(func() error {
		if got := f.info(name, field); got < want {
			return fmt.Errorf("%s of %q: got %d, want %d", field, name, got, want)
		}
		return nil
	})
}

func (f *fixture) awaitRenewal(name string) {
	f.Helper()
	f.await(name, "renewals", f.info(name, "renewals")+1)
}

// awaitIdle waits until a semaphore has no holders and no waiters.
func (f *fixture) awaitIdle(name string) {
	f.Helper()
	f.poll(func() error {
		waiters := f.info(name, "waiters")
		inUse := f.info(name, "in_use")
		if waiters+inUse > 0 {
			return fmt.Errorf("%q still has %d permits in use and %d waiters", name, inUse, waiters)
		}
		return nil
	})
}

func (f *fixture) awaitNothingLeft() {
	f.Helper()
	for _, name := range f.list(func(cursor any) []any { return []any{"SEM.SCAN", cursor} }) {
		f.awaitIdle(name.(string))
	}
}

// list returns the rows of all pages of a listing.
func (f *fixture) list(command func(cursor any) []any) (rows []any) {
	f.Helper()
	var cursor any = "0"
	for {
		page := f.do(append(command(cursor), "COUNT", 1000)...).([]any)
		cursor = page[0]
		rows = append(rows, page[1].([]any)...)
		if fmt.Sprint(cursor) == "0" {
			return rows
		}
	}
}

// rows returns the rows of SEM.HOLDERS, SEM.WAITERS or SEM.GROUPS.
func (f *fixture) rows(command, name string) (rows [][]any) {
	f.Helper()
	for _, row := range f.list(func(cursor any) []any { return []any{command, name, "CURSOR", cursor} }) {
		rows = append(rows, row.([]any))
	}
	return rows
}

// holding is a row of SEM.HOLDERS.
type holding struct {
	holder, label, group          string
	token, slot, permits, leaseMS int64
}

// onlyHolder returns the holder of a semaphore that must have exactly one.
func (f *fixture) onlyHolder(name string) holding {
	f.Helper()
	rows := f.rows("SEM.HOLDERS", name)
	if len(rows) != 1 {
		f.Fatalf("got the holders %v, want one", rows)
	}
	row := rows[0]
	return holding{
		holder:  row[0].(string),
		token:   row[1].(int64),
		slot:    row[2].(int64),
		permits: row[3].(int64),
		leaseMS: row[4].(int64),
		label:   row[6].(string),
		group:   row[7].(string),
	}
}

// queue returns the holder IDs of the waiters, in the server's order.
func (f *fixture) queue(name string) (holders []string) {
	f.Helper()
	for _, row := range f.rows("SEM.WAITERS", name) {
		holders = append(holders, row[0].(string))
	}
	return holders
}

// queueLabels is like queue, but returns the labels.
func (f *fixture) queueLabels(name string) (labels []string) {
	f.Helper()
	for _, row := range f.rows("SEM.WAITERS", name) {
		labels = append(labels, row[4].(string))
	}
	return labels
}
