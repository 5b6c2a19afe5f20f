# shellcheck shell=bash
# Functions for the directives of docs/guides/fencing.md.

check_worker() {
  start_server
  echo 1 | python3 examples/fencing/worker.py | matches '^Next item: saved \[1\]$'
  check_that_stale_worker_is_rejected
  semctl info report --json | matches '"last_token":1'
}

# check_that_stale_worker_is_rejected takes the slot from a worker between its read and its write. The worker would learn
# of that only at its next renewal, so the database has to stop it.
check_that_stale_worker_is_rejected() {
  local input stale
  semctl resize report 3 --lease 1h # no renewal during the check
  exec {input}> >(python3 examples/fencing/worker.py &>stale.log)
  stale=$!
  await grep 'Next item' stale.log

  semctl release report "$(semctl holders report --json | jq -r .holder)"
  echo 2 | python3 examples/fencing/worker.py | matches 'saved \[1, 2\]'

  echo 3 >&"$input"
  wait $stale || true
  matches 'another worker has my slot' <stale.log
  echo 4 | python3 examples/fencing/worker.py | matches 'saved \[1, 2, 4\]'
}
