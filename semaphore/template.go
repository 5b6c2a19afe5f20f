package semaphore

import (
	"crypto/sha256"
	"encoding/binary"
	"fmt"
)

// Template holds the settings that an operator has chosen for the semaphores that an Acquire creates. It must not be
// modified, because any number of requests share it.
type Template struct {
	// ID is a digest of the other fields, and never 0. It lets a backend transfer a template once, and refer to it
	// afterwards.
	ID uint64
	// Capacity is an operator's, and overrules Acquire.Capacity. If it is unset, the Acquire must bring a capacity.
	Capacity OptionalInt
	// Settings.Idle replaces Limits.DefaultIdle. The semaphore is implicit either way.
	Settings Settings
	// Groups are the overrides, at most MaxTemplateGroups. Their Key is ignored.
	Groups []SetGroup
}

// NewTemplate returns a template with its ID. It retains groups. The template must pass Check before it is used.
func NewTemplate(capacity OptionalInt, settings Settings, groups []SetGroup) *Template {
	t := &Template{Capacity: capacity, Settings: settings, Groups: groups}
	digest := sha256.Sum256(fmt.Appendf(nil, "%#v", t))
	t.ID = max(1, binary.LittleEndian.Uint64(digest[:]))
	return t
}

// Check returns an error unless a semaphore can have these settings.
func (t *Template) Check() *Error {
	if !t.Capacity.inRange() {
		return OutOfRange("CAPACITY")
	}
	if err := t.Settings.CheckRanges(); err != nil {
		return err
	}
	if maxLease := t.Settings.MaxLease.Value; maxLease > 0 && t.Settings.Lease.Value > maxLease {
		return Errorf(CodeInvalid, "LEASE exceeds MAXLEASE")
	}

	if len(t.Groups) > MaxTemplateGroups {
		return Errorf(CodeInvalid, "a template can have %d groups, not %d", MaxTemplateGroups, len(t.Groups))
	}
	for i := range t.Groups {
		if err := t.Groups[i].CheckRanges(); err != nil {
			return err
		}
	}
	return nil
}

// CheckRanges returns an error for the first value that is negative or too large.
func (r SetGroup) CheckRanges() *Error {
	if !r.Limit.inRange() {
		return OutOfRange("LIMIT")
	}
	if r.Weight.Set && (r.Weight.Value < 1 || r.Weight.Value > MaxWeight) {
		return OutOfRange("WEIGHT")
	}
	if !r.Rate.inRange() {
		return OutOfRange("RATE")
	}
	if !r.Budget.inRange() {
		return OutOfRange("BUDGET")
	}
	return nil
}
