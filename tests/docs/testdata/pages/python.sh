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

# serve_example MODULE serves the app of examples/python/MODULE.py on port 8000.
serve_example() { serve 8000 env PYTHONPATH="examples/python:$TESTDATA/python" python3 "$TESTDATA/pages/python-serve.py" "$1"; }

answer() { curl "$@" 'localhost:8000/answer?prompt=Hi'; }

check_fastapi_route() {
  serve_example fastapi_route
  answer --fail | matches 'llm 1/5'
  await has_field llm releases 2

  semctl pause llm 1h
  caller_hangs_up_while_waiting
  answer --include | matches '429 Too Many'
  semctl pause llm 0

  stop 7360
  answer --include | matches '503 Service Unavailable'
  restart_server
  await answer --fail
  await has_field llm in_use 0

  semctl resize llm --max-hold 1s
  curl --include localhost:8000/hang | matches '503 Service Unavailable'
  semctl resize llm --max-hold 1h
  await has_field llm in_use 0
}

check_fastapi_stream() {
  serve_example fastapi_stream
  curl --fail 'localhost:8000/stream?prompt=Hi' | matches 'llm 1/5'
}
