# shellcheck shell=bash
# Functions for the directives of docs/reference/clients.md.

job=$TESTDATA/pages/clients.rb

# check_that_every_end_frees_the_permit ends a job by an exception, and two waits by a timeout and by a signal.
check_that_every_end_frees_the_permit() {
  ruby -r ./permit -e 'Permit.new("ends", capacity: 1).hold { raise "broken" }' |& matches broken
  has_field ends in_use 0

  semctl acquire ends --holder other --lease 1h
  ruby -r ./permit -e 'Permit.new("ends", capacity: 1, wait: 0.1).hold { }' |& matches 'no permit of ends was granted'

  ruby -r ./permit -e 'Permit.new("ends", capacity: 1).hold { }' &
  await has_field ends waiters 1
  kill $!
  wait $! || true
  semctl release ends other
  has_field ends in_use 0
}

# check_that_threads_can_share_an_object calls one Permit from eight threads. With one holder ID, none of them would wait.
check_that_threads_can_share_an_object() {
  ruby -r ./permit -e '
    permit = Permit.new("shared", capacity: 2)
    threads = Array.new(8) do
      Thread.new { permit.hold { sleep 0.1 until File.exist?("finish-shared") } }
    end
    threads.each(&:join)' &
  await has_field shared waiters 6
  has_field shared in_use 2

  touch finish-shared
  wait $!
  has_field shared in_use 0
}

# check_that_revoked_job_stops releases a job's permit, so that its next renewal returns 0.
check_that_revoked_job_stops() {
  ruby "$job" revoked &>revoked.log &
  await grep revoked work.log
  semctl release job "$(semctl holders job --json | jq -r .holder)"
  await grep 'the permit of job is lost' revoked.log
  rm work.log
}

# check_that_stopped_block_rolls_back stops blocks in several ways. None of them may print anything.
check_that_stopped_block_rolls_back() {
  ruby -w "$TESTDATA/pages/clients-stop.rb" &>stop.log || echo "exit status $?" >>stop.log
  diff /dev/null stop.log
  has_field stop in_use 0
}

# check_that_examples_survive_restarts stops the server, and then kills it. Meanwhile, permit.rb and the two examples for
# redis-py each have one job that holds a permit, and one that waits.
check_that_examples_survive_restarts() {
  local field example pid pids=()
  semctl create restart 3
  for field in in_use waiters; do
    ruby "$TESTDATA/pages/clients-restart.rb" &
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
  on node-1 env SEMSERVER_URL=redis://SERVER:7360 ruby "$job" first &>first.log &
  await grep first work.log
  ruby "$job" second 1 &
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
