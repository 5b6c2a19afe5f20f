// Package docs runs the code blocks of every page that docs/README.md links to, as a reader would paste them.
// Run it with `make test-docs`, or one page with `make test-docs ARGS='-run /guard-a-job'`.
//
// Each page gets one bash, a copy of the repository as its directory, and private Linux namespaces. So it can use the
// default ports, and leaves no process behind. It has no network: pip and npm install what ./setup has downloaded.
// The blocks run from top to bottom, and every command must succeed.
//
//	A block with     Is
//	no prompt        a list of shell commands
//	"$ "             shell commands, each followed by its output
//	"> "             commands and replies in one session of redis-cli, on port 7360
//	```LANGUAGE      code for testdata/bin/run-LANGUAGE, which adds the imports and the names that fragments use
//
// The shown output must match, except for white space and trailing "# comments". "..." stands for any text. A fencing
// token stands for any token, and the real one replaces it in later commands.
//
// # Directives
//
// A comment of the form <!-- test: DIRECTIVE --> is invisible to readers. One directive is a step of its own:
//
//	run COMMAND      Runs a shell command, to prepare or check something. See testdata/*.sh for helpers.
//
// The others apply to the next block:
//
//	varies WORD...   These words of the output differ between runs.
//	retry            Repeats each command that shows output until it matches, as a reader would wait for a job to start.
//	exits STATUS     The last command fails with this status.
//	prints TEXT      The output contains this text, although the page does not show it.
//	output COMMAND   The block is the output of this command, which the page does not show.
//	then CODE        This line continues the block, for example to call the function that the block defines.
//	serves PORT      The command keeps running, as in another terminal, until a later block serves that port.
//	file NAME        The block is the content of a file.
//	compile          The code is only compiled, because it needs another product's server.
//	covered TEST     The Go test with this name runs the block.
//	skip REASON      Nothing runs the block.
//
// A block that the test cannot run needs one of the last four, so none is forgotten. `make test` checks that.
package docs
