package semaphore

// Template holds the settings that an operator has chosen for the semaphores that their first request creates. It
// must not be modified, because any number of requests share it.
type Template struct {
	// Capacity is an operator's, and overrules Acquire.Capacity. If it is unset, the Acquire must bring a capacity.
	Capacity OptionalInt
	// Settings.Idle replaces Limits.DefaultIdle. The semaphore is implicit either way.
	Settings Settings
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
	return nil
}

// WithoutTemplate returns a Resize, a SetGroup or a Pause that creates no semaphore, and any other request unchanged.
func WithoutTemplate(request Request) Request {
	switch r := request.(type) {
	case Resize:
		r.Template = nil
		return r
	case SetGroup:
		r.Template = nil
		return r
	case Pause:
		r.Template = nil
		return r
	}
	return request
}
