# shellcheck shell=bash
# Functions for the directives of docs/reference/clients.md.

job=(env PYTHONPATH=examples/redis-py python3 "$TESTDATA/pages/clients.py")

# check_redis_py tests examples/redis-py/permits.py.
check_redis_py() {
  start_server
  check_that_every_end_frees_the_permit
  check_that_threads_can_share_a_function
  check_that_revoked_job_stops
  check_that_stopped_block_releases
  check_several_addresses
  check_that_examples_survive_restarts
  check_that_cut_off_job_stops_before_its_successor_starts
  check_tls_and_login
}

check_several_addresses() { "${job[@]}" fail_over; }

check_tls_and_login() {
  restart_server_with_tls
  "${job[@]}" log_in
}

# revoke SEMAPHORE releases the permit of its only holder.
revoke() { semctl release "$1" "$(semctl holders "$1" --json | jq -r .holder)"; }

# check_that_every_end_frees_the_permit ends a job by an exception, and two waits by a timeout and by a signal.
check_that_every_end_frees_the_permit() {
  "${job[@]}" fail |& matches 'RuntimeError: broken'
  has_field ends in_use 0

  semctl acquire ends --holder other --lease 1h
  "${job[@]}" wait 0.1 |& matches 'no permit of ends was granted'

  "${job[@]}" wait 60 &
  await has_field ends waiters 1
  kill $!
  wait $! || true
  has_field ends waiters 0
  semctl release ends other
  has_field ends in_use 0
}

# check_that_threads_can_share_a_function calls one from eight threads. With one holder ID, none of them would wait.
check_that_threads_can_share_a_function() {
  "${job[@]}" share &
  await has_field shared waiters 6
  has_field shared in_use 2

  touch finish-shared
  wait $!
  has_field shared in_use 0
}

# check_that_revoked_job_stops releases a job's permit, so that its next renewal returns 0.
check_that_revoked_job_stops() {
  "${job[@]}" write revoked &>revoked.log &
  await grep revoked work.log
  semctl holders job --json | matches '"label":"revoked"'
  semctl holders job --json | matches "\"holder\":\"$(uname -n)-$!-" # as the runbook for a stuck permit expects
  revoke job
  await grep 'the permit of job is lost' revoked.log
  rm work.log
}

# check_that_stopped_block_releases stops blocks in several ways. None of them may print anything.
check_that_stopped_block_releases() {
  "${job[@]}" interrupt &>stop.log || echo "exit status $?" >>stop.log
  diff /dev/null stop.log
  has_field stop in_use 0
}

# check_that_examples_survive_restarts stops the server, and then kills it. Meanwhile, permits.py and the two examples for
# redis-py in the page's table each have one job that holds a permit, and one that waits.
check_that_examples_survive_restarts() {
  local field example pid pids=()
  semctl create restart 3
  for field in in_use waiters; do
    "${job[@]}" survive_restarts &
    pids+=($!)
    for example in redispy redispyaio; do
      PYTHONPATH=tests/clients/redis/python/$example python3 "$TESTDATA/pages/clients-restart.py" &
      pids+=($!)
    done
    await has_field restart "$field" 3
  done

  restart_server
  await has_blocked_clients 3
  stop 7360 KILL
  restart_server
  await has_blocked_clients 3
  has_field restart in_use 3

  touch finish
  for pid in "${pids[@]}"; do
    wait "$pid"
  done
  has_field restart in_use 0
  has_field restart expirations 0
}

has_blocked_clients() { redis-cli -p 7360 INFO clients | matches "^blocked_clients:$1\b"; }

# check_that_cut_off_job_stops_before_its_successor_starts drops all packets of a job's machine, so that its renewals get
# no reply at all. A job that stops only at the reply 0 would work on beside the second one.
check_that_cut_off_job_stops_before_its_successor_starts() {
  local second
  start_network
  start_server --listen 0.0.0.0:7360 --protected-mode no
  on node-1 env SEMSERVER_URLS=redis://SERVER:7360 "${job[@]}" write first &>first.log &
  await grep first work.log
  "${job[@]}" write second 1 &
  second=$!
  await has_field job waiters 1

  # A short outage does no harm. It also makes the second job wait for longer than a lease.
  ip link set node-1 nomaster
  await grep 'renewal failed' first.log
  ip link set node-1 master switch
  await has_field job renewals '[3-9]'

  ip link set node-1 nomaster
  wait $second
  uniq work.log | paste -s -d ' ' | matches '^first second$'
  has_field job expirations 1
  await grep 'the permit of job is lost' first.log
}
