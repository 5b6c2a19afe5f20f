// Package sdk tests the client contract of sdk/README.md with every library: Go, Python, TypeScript and Java.
//
//	make test-sdk
//	make test-sdk DRIVERS=java,go MODES=one ARGS='-run Outage'
//
// A driver is a small program that calls one library on command. All assertions are in this package.
//
//	go          go/driver
//	python      python/driver threads
//	asyncio     python/driver asyncio
//	typescript  typescript/driver
//	java        java/driver
//
// Each test starts its own servers, once for each driver and each of its modes.
//
//	one       One node.
//	three     Three nodes. The client knows all their addresses.
//	redis     One server in Redis mode.
//	balancer  Three nodes behind a round-robin TCP balancer without health checks. The client knows only the balancer.
//
// Three more modes run only if MODES names them. They are like balancer, but the first node is broken from the start,
// and still gets every third connection.
//
//	frozen    The node is stopped with SIGSTOP.
//	cutoff    The node cannot reach its peers.
//	killed    The node is gone.
//
// The three tests with thousands of waiters run one driver at a time. Pull requests skip them with -short, which also
// runs every other test only in the first of its modes.
//
// # Commands
//
// A driver reads lines of the form "VERB ID key=value ..." from standard input. Values contain no spaces, times are
// in milliseconds, and flags have the value 1. It passes on only the options that are present. One driver runs many
// clients and up to 10,000 tasks at once, so a command must not block the next one.
//
//	client ID [addrs=A,B] [retry=MS] [ca=FILE] [user=NAME] [password=TEXT] [passwordfile=FILE]
//		Creates a client, and reports "ended" with OK or Invalid. The PEM file holds the CA to trust for
//		rediss:// addresses.
//	start ID client=ID name=NAME [capacity=N] [wait=MS] [lease=MS] [permits=N] [group=G] [priority=MS]
//	      [cost=N] [maxwaiters=N] [label=TEXT] [failopen=1] [failopenlimit=N] [failopendelay=MS] [work=1] [async=1]
//		Starts a task that runs the library's block form. The body subscribes to the loss, reports "entered",
//		and waits for "finish". With work=1 it instead repeats these steps until check throws: read the time,
//		call check, report "worked", and sleep for 5 ms without yielding to the event loop.
//		Requests reach the library in the order of these lines, unless each task has its own thread or
//		goroutine. With async=1, Java uses acquireAsync instead of a thread. The other drivers ignore it.
//		With inside=ID, which needs a wait, the request names the permit of that task as its enclosing one.
//	start ID client=ID handle=HANDLE
//		The same, but the block resumes a detached permit.
//	detach ID
//		Detaches the task's permit, and reports "detached". It is sent only after "entered", and the body goes on.
//	settle ID cost=N
//		States the real cost on the task's permit, before the driver reads the next command. It reports nothing,
//		and is sent only after "entered".
//	finish ID
//		Lets the body return. It is sent only after "entered".
//	cancel ID
//		Cancels the task at any point, in the language's usual way. Inside the block, the body throws. A task
//		that has already ended ignores it.
//	inspect ID
//		Reports "state". It is sent only while the body waits.
//	close ID client=ID
//		Starts a task that closes the client.
//
// Each of the following commands starts a task that makes one administrative call. The fields after the arrow are the
// MESSAGE of its "ended" event, as "key=value ...". A setting that is not set has the value -1. SETTINGS are lease,
// maxlease, maxhold, quarantine, idle, grouplimit, maxwaiters, and BUCKETS. BUCKETS are rate with rateperiod and
// rateburst, and budget with budgetperiod and budgetburst. In a command, a burst is optional. SETTINGS also have each of
// BUCKETS with the prefix "group", such as grouprateperiod.
//
//	create ID client=ID name=NAME capacity=N [SETTINGS] [ifabsent=1]
//	resize ID client=ID name=NAME capacity=N [SETTINGS]       -> capacity in_use available
//	setgroup ID client=ID name=NAME group=G [limit=N] [weight=N] [BUCKETS] [reset=1]
//	pause ID client=ID name=NAME for=MS [group=G]
//	info ID client=ID name=NAME                               -> capacity in_use available holders waiters paused SETTINGS
//	                                                             wait_reason budget_available revision
//	holders ID client=ID name=NAME                            -> count first (a holder ID, or "-") cost
//	waiters ID client=ID name=NAME                            -> count first priority cost
//
// In a listing, priority and cost are those of the first row, and are missing if there is none.
//
// At the end of its input, the driver returns from main without closing its clients or forcing an exit.
//
// # Events
//
// A driver writes whole lines of the form "EVENT ID ..." to standard output, and flushes each one. The library's log
// goes to standard error, which is shown if a test fails.
//
//	entered ID HOLDER TOKEN SLOT SLOTS  The body runs with a permit. SLOTS is like "0-0" or "0-2,5-5".
//	entered ID                          The body runs without a permit (fail open).
//	lost ID                             The library's notification has fired.
//	interrupted ID                      The library has canceled the work because of a loss. The body goes on waiting
//	                                    for "finish". A library that cannot cancel work never causes this event.
//	detached ID HANDLE                  HANDLE is "-" if the library reports the permit as lost or released.
//	worked ID TIME                      check succeeded. TIME is the Unix time in ms from before the call.
//	state ID LOST REMAINING TOKEN       LOST is true or false. TOKEN is "-" if the library calls it invalid.
//	ended ID RESULT [MESSAGE]           The task has left the block. Every task reports this exactly once.
//
// RESULT is OK, Canceled, NoPermit, QueueFull, Unavailable, PermitLost, OutOfMemory, ServerError:CODE, or Invalid for
// the language's invalid-argument error. NoPermit is followed by :WAIT_REASON:MS, where MS is the time until a retry, or
// 0. For any other error, RESULT is the name of the type. MESSAGE is the error's text, on one line.
package sdk
