package command

// The parts of the syntax that several commands share.
const (
	bucketUsage   = " [RATE n ms [BURST b]] [BUDGET n ms [BURST b]]"
	settingsUsage = " [LEASE ms] [MAXLEASE ms] [MAXHOLD ms] [QUARANTINE ms] [IDLE ms] [GROUPLIMIT n] [MAXWAITERS n]" + bucketUsage +
		" [GROUPRATE n ms [BURST b]] [GROUPBUDGET n ms [BURST b]]"
	revisionUsage = " [IFREVISION n]"
)

// BackendSpecs returns the commands that the backend executes, and SEM.POLL, which fetches their results.
func BackendSpecs() []*Spec {
	return []*Spec{
		{Name: "sem.acquire", Flags: Write | Blocking, parse: parseAcquire,
			Usage: "key [HOLDER id] [PERMITS n] [LEASE ms | PERSIST] [WAIT ms] [ASYNC tag] [CAPACITY n] [LABEL text] [FRESH]" +
				" [GROUP group] [PRIORITY ms] [MAXWAITERS n] [COST n] [OWNER id] [DETAILS]",
			privileged: &privilegedOption{"CAPACITY", "sem.create"},
			Summary:    "Acquires permits, and waits up to WAIT for them.",
			Reply:      "`[holder, token, slot, lease, replayed]`, or null if no permit was granted in time. `lease` is the time left in milliseconds, and `replayed` is 1 if the reply repeats an earlier grant. With `DETAILS`, [named fields](#detailed-replies)."},
		{Name: "sem.poll", Usage: "ms", Flags: Blocking | NoACL | NoMulti, parse: parsePoll,
			Summary: "Fetches the results of the SEM.ACQUIRE requests that this connection sent with ASYNC. If no result is ready, it waits up to ms milliseconds for one.",
			Reply:   "`[left, [[tag, result], ...]]`; see [Many waits on one connection](#many-waits-on-one-connection)."},
		{Name: "sem.release", Usage: "key holder [TOKEN token] [OWNER id] [COST n] [FORCE]", Flags: Write | Fast, parse: parseRelease,
			Summary: "Releases a holder's permits. COST says how much of the budget the work really used. Add FORCE when you release someone else's permit, so that the log shows the release as forced.",
			Reply:   "1, or 0 if it held none."},
		{Name: "sem.renew", Usage: "key holder [LEASE ms | PERSIST] [TOKEN token] [DETAILS]", Flags: Write | Fast, parse: parseRenew,
			Summary: "Restarts a holder's lease. If the renewal fails, or gives you less time than you asked for, DETAILS adds the reason to the reply.",
			Reply:   "The new lease, -1 for PERSIST, or 0 if the permit is lost. With `DETAILS`, [named fields](#detailed-replies)."},
		{Name: "sem.cancel", Usage: "key holder [OWNER id]", Flags: Write | Fast, parse: parseCancel,
			Summary: "Removes a holder from the wait queue.",
			Reply:   "1, or 0 if it was not waiting."},
		{Name: "sem.position", Usage: "key holder", Flags: Readonly | Fast, parse: parsePosition,
			Summary: "Returns a holder's position in the wait queue of its group.",
			Reply:   "1 for the first waiter, or 0 if it is not waiting."},
		{Name: "sem.check", Usage: "key holder token", Flags: Readonly | Fast, parse: parseCheck,
			Summary: "Checks whether the grant with this fencing token is still held.",
			Reply:   "1 or 0."},

		{Name: "sem.create", Usage: "key capacity" + settingsUsage + " [MINTOKEN token] [IFABSENT]", Flags: Write, parse: parseCreate,
			privileged: &privilegedOption{"MINTOKEN", "sem.create|mintoken"}, // it raises other semaphores' tokens too
			Summary:    "Creates a semaphore, or confirms that it exists with these settings.",
			Reply:      "`OK`, or `CONFLICT` if it exists with other settings."},
		{Name: "sem.resize", Usage: "key [capacity] [RESET]" + settingsUsage + revisionUsage, Flags: Write, parse: parseResize,
			Summary: "Changes the capacity or the settings of a semaphore. RESET gives the capacity back to its template, or else to the clients.",
			Reply:   "`[capacity, in_use, available]`"},
		{Name: "sem.pause", Usage: "key ms [GROUP group]" + revisionUsage, Flags: Write | Fast, parse: parsePause,
			Summary: "Stops granting permits for ms milliseconds, to everyone or to one group. Waiters stay in the queue. If a longer pause is already running, it continues. To end a pause, send 0 as ms.",
			Reply:   "The time until the pause ends."},
		{Name: "sem.delete", Usage: "key [FORCE]", Flags: Write, parse: parseDelete,
			privileged: &privilegedOption{"FORCE", "sem.delete|force"},
			Summary:    "Deletes a semaphore. FORCE deletes it even if permits are held.",
			Reply:      "1, or 0 if it did not exist."},
		{Name: "sem.reconcile", Usage: "key [CAPACITY n]", Flags: Write, parse: parseReconcile,
			privileged: &privilegedOption{"CAPACITY", "sem.create"},
			Summary:    "Puts missing permits back into the pool, in Redis mode. A permit goes missing if a program takes it directly from Redis and then crashes. If such a program created the semaphore, add CAPACITY to let semserver manage it.",
			Reply:      "The number of replaced permits; 0 in cluster mode."},
		{Name: "sem.info", Usage: "key", Flags: Readonly, parse: parseInfo,
			Summary: "Returns the state, settings and counters of a semaphore.",
			Reply:   "A [map of fields](#seminfo-fields)."},
		{Name: "sem.holders", Usage: "key [CURSOR cursor] [COUNT n] [MATCH pattern] [HOLDER id] [DETAILS]", Flags: Readonly, parse: parseHolders,
			Summary: "Lists the holders. MATCH filters them by ID, label or group. HOLDER finds one holder by its exact ID, without reading all others. With DETAILS, each row has field names and lists all slots of the holder.",
			Reply:   "`[cursor, [[holder, token, slot, permits, remaining_ms, held_ms, label, group, cost], ...]]`"},
		{Name: "sem.waiters", Usage: "key [CURSOR cursor] [COUNT n] [MATCH pattern]", Flags: Readonly, parse: parseWaiters,
			Summary: "Lists the waiters. Within each group, they are in queue order. MATCH filters them by ID, label or group.",
			Reply:   "`[cursor, [[holder, permits, waited_ms, remaining_ms, label, group, priority_ms, cost], ...]]`"},
		{Name: "sem.scan", Usage: "cursor [MATCH pattern] [COUNT n]", Flags: Readonly, parse: parseScan,
			Summary: "Lists the semaphores.",
			Reply:   "`[cursor, [key, ...]]`"},

		{Name: "sem.group", Usage: "key group [LIMIT n] [WEIGHT n]" + bucketUsage + " [RESET]" + revisionUsage + " [CHAINED]", Flags: Write | Admin, parse: parseGroup,
			Summary: "Sets the limit, weight, rate or budget of a group. With LIMIT 0, the group gets no new permits. RESET returns the group to the semaphore's defaults, before the other options apply.",
			Reply:   "`OK`"},
		{Name: "sem.groups", Usage: "key [CURSOR cursor] [COUNT n] [MATCH pattern] [GROUP group]", Flags: Readonly, parse: parseGroups,
			Summary: "Lists the groups that are in use or have settings of their own. A group is in use while it has holders or waiters, is paused, or has recently spent from its rate or budget. MATCH filters them by name. To look up one group, name it with GROUP.",
			Reply:   "`[cursor, [row, ...]]`; see [SEM.GROUPS columns](#semgroups-columns)."},
	}
}
