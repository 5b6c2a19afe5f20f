# shellcheck shell=bash
# Functions for the directives of sdk/python/README.md.

# caller_hangs_up_while_waiting checks that the request leaves the queue before its wait times out.
caller_hangs_up_while_waiting() {
  curl 'localhost:8000/answer?prompt=Hi' &
  await has_field llm waiters 1
  kill $!
  await has_field llm waiters 0
  has_field llm wait_timeouts 0
}
