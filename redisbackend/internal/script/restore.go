package script

// ReadPage is about how many grants a Read reads.
const ReadPage = 200

// Read is the only operation of a call from [Caller.ReadCommand]. It reads the state and a page of grants into the
// journal. The result is the Number that is the next Cursor, or 0 after the last page.
type Read struct{ Cursor int64 }

// A restore puts one semaphore back, with calls from [Caller.RestoreCommand]. Its steps are a Begin, each Sighting, a
// Merge, an Acquire for each waiter, a Revoke for each saved position, and a Finish. After ErrLate, it must start over.
type (
	// Begin offers the state of the server's copy. The result is the Number 0 if no further step is needed.
	Begin struct {
		State State // empty if the server has no copy
		Stamp int64 // when the server saw it
		// IsInSync means that the copy has exactly the grants of State.
		IsInSync bool
		// InRollCall keeps the gate closed until the server has answered.
		InRollCall bool
		// Founded is the stamp at which a new server has begun other data on the emptied Redis, or 0.
		Founded int64
	}

	// Merge removes the grants that have ended, and puts the others back. The result is a Merged.
	Merge struct{ Horizon }

	// Finish lets other calls use the semaphore again.
	Finish struct{}
)

// Merged has the numbers of permits that a Merge has added or given another lease, and that it has removed.
type Merged struct{ Added, Removed int64 }

// RestoreCommand returns the Redis command for a call with steps of a restore.
func (c Caller) RestoreCommand(name string, call *Call) []any {
	return c.newSession(name, "_restore").Command(call)
}

// ReadCommand returns the Redis command for a call with a Read.
func (c Caller) ReadCommand(name string, call *Call) []any {
	return c.newSession(name, "_read").Command(call)
}
