# shellcheck shell=bash
# Functions for the directives of docs/guides/fencing.md.

# start_postgres starts an empty PostgreSQL, and points the clients at it.
start_postgres() {
  local as_nobody=(unshare --map-user=nobody) # PostgreSQL refuses to run as root
  local dir
  for dir in /usr/lib/postgresql/*/bin; do
    PATH+=:$dir # Debian keeps the programs out of the PATH
  done
  export PGHOST=127.0.0.1 PGUSER=postgres PGDATA=$SCRATCH/postgres

  "${as_nobody[@]}" initdb --username=postgres --auth=trust --no-locale --encoding=UTF8 --no-sync
  serve 5432 "${as_nobody[@]}" postgres --unix_socket_directories= --fsync=off
  await run-sql <(echo 'SELECT 1')
}

# check_that_stale_worker_is_rejected takes the slot from a worker between its read and its write. The worker would learn
# of that only at its next renewal, so the database has to stop it.
check_that_stale_worker_is_rejected() {
  local input stale
  semctl resize report 3 --lease 1h # no renewal during the check
  exec {input}> >(python3 worker.py &>stale.log)
  stale=$!
  await grep 'Next item' stale.log

  semctl release report "$(semctl holders report --json | jq -r .holder)"
  echo 2 | python3 worker.py | matches 'saved \[1, 2\]'

  echo 3 >&"$input"
  wait $stale || true
  matches 'another worker has my slot' <stale.log
  echo 4 | python3 worker.py | matches 'saved \[1, 2, 4\]'
}
