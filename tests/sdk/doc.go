// Package sdk tests the libraries in sdk/ with one story, against one node, three nodes and Redis mode.
//
//	make test-sdk
//	make test-sdk DRIVERS=java ARGS='-run Restart/redis'
//
// A driver is a small program that calls one library on command. All assertions are in this package.
//
//	python      python/driver threads
//	asyncio     python/driver asyncio
//	typescript  typescript/driver
//	java        java/driver
//
// # Commands
//
// A driver reads lines of the form "VERB ID key=value ..." from standard input. Values contain no spaces, times are
// in milliseconds, and flags have the value 1. It passes on only the options that are present. One driver runs many
// clients and tasks at once, so a command must not block the next one.
//
//	client ID [addrs=A,B] [retry=MS] [connections=N] [ca=FILE]
//		Creates a client. The PEM file holds the CA to trust for rediss:// addresses.
//	start ID client=ID name=NAME [capacity=N] [wait=MS] [lease=MS] [permits=N] [group=G] [priority=MS]
//	      [maxwaiters=N] [label=TEXT] [failopen=1] [work=1]
//		Starts a task that runs the library's block form. The body subscribes to the loss, reports "entered",
//		and waits for "finish". With work=1 it instead repeats these steps until check throws: read the time,
//		call check, report "worked", and sleep for 5 ms without yielding to the event loop.
//	finish ID
//		Lets the body return. It is sent only after "entered".
//	cancel ID
//		Cancels the task at any point, in the language's usual way. Inside the block, the body throws. A task
//		that has already ended ignores it.
//	inspect ID
//		Reports "state". It is sent only while the body waits.
//	pause ID client=ID name=NAME for=MS
//		Starts a task that pauses the semaphore.
//	close ID client=ID
//		Starts a task that closes the client.
//
// At the end of its input, the driver returns from main without closing its clients or forcing an exit.
//
// # Events
//
// A driver writes whole lines of the form "EVENT ID ..." to standard output, and flushes each one. Standard error
// is shown if a test fails.
//
//	entered ID HOLDER TOKEN SLOT  The body runs with a permit.
//	entered ID                    The body runs without a permit (fail open).
//	lost ID                       The library's notification has fired.
//	worked ID TIME                check succeeded. TIME is the Unix time in ms from before the call.
//	state ID LOST REMAINING TOKEN LOST is true or false. TOKEN is "-" if reading it throws PermitLost.
//	ended ID RESULT [MESSAGE]     The task has left the block. Every task reports this exactly once.
//
// RESULT is OK, Canceled, NoPermit, QueueFull, Unavailable, PermitLost or ServerError:CODE. For any other error it
// is the name of the type. MESSAGE is the error's text, on one line.
//
// To add a library, create a directory with the executables "setup" and "driver", and list it in main_test.go.
package sdk
