// Package docs runs the code blocks of the pages that docs/README.md links to, as a reader would paste them.
// The few exceptions are in testedElsewhere.
//
//	make test-docs                            all pages
//	make test-docs ARGS='-run /guard-a-job'   one page, by the name of its file or, for a README, of its folder
//
// Each page gets one bash, a copy of the repository as its directory, and private Linux namespaces. So it can use the
// default ports, and leaves no process behind. It has no network: pip and npm install what ./setup has downloaded.
// The blocks run from top to bottom, and every command must succeed. As with `set -e`, a failure goes unnoticed on the
// left of "&&" or "|", and in a background job.
//
// # Add a page
//
// Link to it from docs/README.md. Directives, which are invisible to readers, add what the page takes for granted:
//
//	<!-- test: run start_server -->
//
//	    $ semctl acquire jobs --capacity 2 --json
//	    {"semaphore":"jobs","granted":true,...}
//
//	<!-- test: run has_field jobs in_use 1 -->
//
// The start of a block decides how it runs:
//
//	no prompt     Shell commands.
//	"$ "          Shell commands, each followed by its output.
//	"> "          Commands and replies in one session of redis-cli, on port 7360.
//	```LANGUAGE   Code for testdata/bin/run-LANGUAGE, which adds the imports and the names that fragments use.
//
// The shown output must match, except for white space and trailing "# comments". "..." stands for any text, and a
// timestamp for any time. A fencing token stands for any token, and the real one replaces it in later commands.
//
// Where an example calls the reader's own code, such as work(), the test prints the permits that are held, as in
// "working with api 1/5." So `prints working with api 1/5.` checks that the example has taken one of five.
//
// # Directives
//
// A directive has the form <!-- test: DIRECTIVE -->, on a line of its own. Two are steps of their own:
//
//	run COMMAND         Runs one shell command or pipeline, to prepare or check something.
//	await COMMAND       Repeats it until it succeeds, for up to a minute.
//
// They can call the functions in testdata/helpers.sh, such as start_server, start_cluster and matches. If a page needs
// a loop or a long preparation, give it a function in testdata/pages/NAME.sh, which only the page NAME loads.
//
// The other directives apply to the next block. For a block that shows its output:
//
//	varies WORD...      These words of the output, such as a duration, differ between runs.
//	retry               Repeats each command that shows output until it matches, for up to a minute.
//	output-of COMMAND   The whole block is the output of this command, which the page does not show.
//
// For a block that does not:
//
//	prints TEXT         The output contains this text. A line break counts as a space.
//	then CODE           This line continues the block, for example to call the function that the block defines.
//	serves PORT         The command keeps running, as in another terminal, until another one takes that port.
//
// For both, except for a session of redis-cli, "output-of" and "serves":
//
//	exits STATUS        The block fails with this status. After "$ ", it must be the last command that does.
//
// A block that cannot run needs one of these, so that none is forgotten:
//
//	file NAME           The block is the content of a file, for later steps.
//	covered TEST        The Go test with this name runs the block. It can get it from docpage.CoveredBlocks.
//	skip REASON         Nothing runs the block.
//
// The directives of the top README are in readme_test.go.
//
// `go test ./tests/docs` checks the directives in a second, without running a page. It is part of `make test`.
//
// # When a page fails
//
// The message has the page's line, the command that has failed, and its output. The test also keeps the page's files,
// and prints their directory:
//
//	clone/                  The shell's directory, with the files that the page has written.
//	scratch/line-42.*       The commands and the code that the test has run for line 42 of the page.
//	scratch/line-42.*.out   Their output. If they have started a server, its log continues here.
//
// To look around at some point of a page, add a "run" directive there, such as `run semctl list`. With ARGS='-v ...',
// the test prints every command and its output.
//
// If a page fails only on a busy machine, a step relies on a background job being ready. Use "await" or "retry".
package docs
