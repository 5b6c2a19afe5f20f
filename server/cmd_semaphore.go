package server

import (
	"slices"

	"github.com/semserver/semserver/semaphore"
	"github.com/semserver/semserver/server/internal/stream"
)

func semaphoreCommands() []*command {
	return slices.Concat(permitCommands(), managementCommands(), groupCommands(), backupCommands(), []*command{
		nodeCommand(),
		{name: "sem.ping", flags: flagFast | flagNoACL, handle: handleSemPing,
			summary: "Checks whether this server is ready, without waiting for a leader or for Redis.",
			reply:   "`PONG`, or `CLUSTERDOWN` with the reason."},
		{name: "sem.help", flags: flagFast | flagNoACL, handle: handleSemHelp,
			summary: "Lists the semaphore commands.", reply: "One line per command."},
	})
}

func permitCommands() []*command {
	return []*command{
		{name: "sem.acquire", flags: flagWrite | flagBlocking, parse: parseAcquire,
			usage: "key [HOLDER id] [PERMITS n] [LEASE ms | PERSIST] [WAIT ms] [ASYNC tag] [CAPACITY n] [LABEL text] [FRESH] [SLOTS]" +
				" [GROUP group] [PRIORITY ms] [MAXWAITERS n] [COST n] [OWNER id] [RETRYAFTER] [REASON]",
			privileged: &privilegedOption{"CAPACITY", "sem.create"},
			summary:    "Acquires permits, and waits up to WAIT for them.",
			reply:      "`[holder, token, slot, lease, replayed]`, or null if no permit was granted in time."},
		{name: "sem.poll", usage: "ms", flags: flagBlocking | flagNoACL | flagNoMulti, parse: parsePoll,
			summary: "Fetches the results of this connection's ASYNC waits, and waits up to ms for the first.",
			reply:   "`[left, [[tag, result], ...]]`; see [Many waits on one connection](#many-waits-on-one-connection)."},
		{name: "sem.release", usage: "key holder [TOKEN token] [OWNER id] [COST n] [FORCE]", flags: flagWrite | flagFast, parse: parseRelease,
			summary: "Releases a holder's permits. COST replaces the estimate. FORCE tells the event log that the sender is not the holder.",
			reply:   "1, or 0 if it held none."},
		{name: "sem.renew", usage: "key holder [LEASE ms | PERSIST] [TOKEN token] [REASON]", flags: flagWrite | flagFast, parse: parseRenew,
			summary: "Restarts a holder's lease. REASON adds why the lease is short or has ended.",
			reply:   "The new lease, -1 for PERSIST, or 0 if the permit is no longer held. With `REASON`, `[lease, reason]`."},
		{name: "sem.cancel", usage: "key holder [OWNER id]", flags: flagWrite | flagFast, parse: parseCancel,
			summary: "Removes a holder from the wait queue.",
			reply:   "1, or 0 if it was not waiting."},
		{name: "sem.position", usage: "key holder", flags: flagReadonly | flagFast, parse: parsePosition,
			summary: "Returns a holder's position in the wait queue of its group.",
			reply:   "1 for the first waiter, or 0 if it is not waiting."},
		{name: "sem.check", usage: "key holder token", flags: flagReadonly | flagFast, parse: parseCheck,
			summary: "Checks whether the grant with this token is still held.",
			reply:   "1 or 0."},
	}
}

// bucketUsage is the syntax of the token buckets, which both a semaphore and a group can have.
const bucketUsage = " [RATE n ms [BURST b]] [BUDGET n ms [BURST b]]"

// revisionUsage is the option with which a change names the revision that it expects.
const revisionUsage = " [IFREVISION n]"

func managementCommands() []*command {
	const settings = " [LEASE ms] [MAXLEASE ms] [MAXHOLD ms] [QUARANTINE ms] [IDLE ms] [GROUPLIMIT n] [MAXWAITERS n]" + bucketUsage
	return []*command{
		{name: "sem.create", usage: "key capacity" + settings + " [MINTOKEN token] [IFABSENT]", flags: flagWrite, parse: parseCreate,
			privileged: &privilegedOption{"MINTOKEN", "sem.create|mintoken"}, // it raises other semaphores' tokens too
			summary:    "Creates a semaphore, or confirms that it exists with these settings.",
			reply:      "`OK`, or `CONFLICT` if it exists with other settings."},
		{name: "sem.resize", usage: "key [capacity]" + settings + revisionUsage, flags: flagWrite, parse: parseResize,
			summary: "Changes the capacity or the settings of a semaphore.",
			reply:   "`[capacity, in_use, available]`"},
		{name: "sem.pause", usage: "key ms [GROUP group]" + revisionUsage, flags: flagWrite | flagFast, parse: parsePause,
			summary: "Stops all grants, or those of one group, for a time, and keeps the queue. A shorter pause does not end a longer one, but 0 resumes.",
			reply:   "The time until the pause ends."},
		{name: "sem.delete", usage: "key [FORCE]", flags: flagWrite, parse: parseDelete,
			privileged: &privilegedOption{"FORCE", "sem.delete|force"},
			summary:    "Deletes a semaphore. FORCE deletes it even if permits are held.",
			reply:      "1, or 0 if it did not exist."},
		{name: "sem.reconcile", usage: "key [CAPACITY n]", flags: flagWrite, parse: parseReconcile,
			privileged: &privilegedOption{"CAPACITY", "sem.create"},
			summary:    "Restores lost permits in Redis mode. CAPACITY adopts a semaphore that was created directly in Redis.",
			reply:      "The number of restored permits; 0 in cluster mode."},
		{name: "sem.info", usage: "key", flags: flagReadonly, parse: parseInfo,
			summary: "Returns the state, settings and counters of a semaphore.",
			reply:   "A [map of fields](#seminfo-fields)."},
		{name: "sem.holders", usage: "key [CURSOR cursor] [COUNT n] [MATCH pattern] [SLOTS]", flags: flagReadonly, parse: parseHolders,
			summary: "Lists the holders. MATCH keeps those whose ID, label or group matches. SLOTS appends all slots to each row, as in SEM.ACQUIRE.",
			reply:   "`[cursor, [[holder, token, slot, permits, remaining_ms, held_ms, label, group, cost], ...]]`"},
		{name: "sem.waiters", usage: "key [CURSOR cursor] [COUNT n] [MATCH pattern]", flags: flagReadonly, parse: parseWaiters,
			summary: "Lists the waiters. Those of one group are in queue order. MATCH is as in SEM.HOLDERS.",
			reply:   "`[cursor, [[holder, permits, waited_ms, remaining_ms, label, group, priority_ms, cost], ...]]`"},
		{name: "sem.scan", usage: "cursor [MATCH pattern] [COUNT n]", flags: flagReadonly, parse: parseScan,
			summary: "Lists the semaphores.",
			reply:   "`[cursor, [key, ...]]`"},
	}
}

func groupCommands() []*command {
	return []*command{
		{name: "sem.group", usage: "key group [LIMIT n] [WEIGHT n]" + bucketUsage + " [RESET]" + revisionUsage, flags: flagWrite | flagAdmin, parse: parseGroup,
			summary: "Sets the limit, weight, rate or budget of a group. LIMIT 0 stops its grants. RESET removes the previous override.",
			reply:   "`OK`"},
		{name: "sem.groups", usage: "key [CURSOR cursor] [COUNT n]", flags: flagReadonly, parse: parseGroups,
			summary: "Lists the groups that hold permits, wait, are paused or have an override.",
			reply:   "`[cursor, [row, ...]]`; see [SEM.GROUPS columns](#semgroups-columns)."},
	}
}

func handleSemPing(c *conn, _ []string) (any, error) {
	if err := c.server.ready(); err != nil {
		return nil, semaphore.Errorf(semaphore.CodeDown, "%v", err)
	}
	return stream.Status("PONG"), nil
}

func handleSemHelp(c *conn, _ []string) (any, error) {
	return helpLines(c.server.commands.inGroup("semaphore")), nil
}
