# shellcheck shell=bash
# Functions for the directives of docs/guides/limit-calls.md.

# check_advice_for_a_rate runs a copy of tasks.py with the options that the page advises for a rate. If all of acme's
# jobs waited, they would take the eight workers, and leave none for globex. The copy exports and waits for hours
# instead of seconds, so that the result does not depend on the machine's speed.
check_advice_for_a_rate() {
  local options
  # shellcheck disable=SC2016 # the backticks are Markdown
  options=$(sed -n 's/.*has a rate, use `\([^`]*\)`.*/\1/p' docs/guides/limit-calls.md)
  sed -E -e "s/wait=0/$options/" -e 's/(wait=|sleep\()/&3600 * /' -e 's/"exports"/"rated"/' -e 's|:6379|:6379/1|' \
    examples/celery/tasks.py >rated.py
  semctl create rated 50 --group-limit 5 --rate 10/1s

  ( # a subshell keeps $! for the page
    setsid celery --quiet --app rated worker --concurrency 8 &
    trap 'kill -KILL -- -$!' EXIT
    python3 -c 'import rated; [rated.export.delay("acme", n) for n in range(8)]; rated.export.delay("globex", 0)'

    # Five jobs of acme and that of globex export. One more of acme waits.
    await has_field rated in_use 6 && await has_field rated waiters 1
  )
}

# check_rates_in_redis_mode takes the page's three semaphores in the page's order. A customer may run 2 exports, and all
# together 3. The rate allows one an hour, so that the result does not depend on the machine's speed.
check_rates_in_redis_mode() {
  local -x SEMSERVER_ADDR=127.0.0.1:7370
  cat >rates.yaml <<'END'
semaphores:
  - {match: "export:*", capacity: 2}
  - {match: "rate:*", capacity: 2, rate: 1/1h}
END
  serve 6380 redis-server --port 6380 --save ''
  serve 7370 env -u SEMSERVER_ADDR semserver --redis redis://127.0.0.1:6380 --config rates.yaml --listen 127.0.0.1:7370 --http 127.0.0.1:7372
  await semctl create exports 3

  # Five exports gather while the total is full. When it becomes free, only one of them may start.
  semctl acquire exports --holder other --permits 3 --lease 1h
  for _ in 1 2 3 4 5; do
    (export_for acme &) # a subshell keeps them out of the page's jobs
  done
  await has_field export:acme waiters 3
  await has_field exports waiters 2
  semctl release exports other
  await has_field rate:acme waiters 2
  await has_field export:acme waiters 2
  diff <(echo acme) started.log

  # The other four leave room for another customer.
  export_for globex
  diff <(printf '%s\n' acme globex) started.log

  semctl delete export:acme --force --yes # ends the four
  stop 7370
  stop 6380
}

# export_for CUSTOMER appends the name to started.log, once it has the permits that the page advises for Redis mode.
export_for() {
  local name flags=()
  # shellcheck disable=SC2016 # the backticks are Markdown
  for name in $(sed -n 's/.*in this order: \([^.]*\)\..*/\1/p' docs/guides/limit-calls.md | tr -d '`,'); do
    flags+=(--sem "${name/acme/$1}")
  done
  semctl run "${flags[@]}" --wait 2m -- echo "$1" >>started.log
}

await_model() {
  await listening 8000
  await listening 8080
}

# check_the_larger_budget makes two more calls, of which the default budget would refuse the second.
check_the_larger_budget() {
  ask acme
  ask acme | matches usage
}

check_gateway() { PYTHONPATH=examples/llm python3 "$TESTDATA/pages/limit-calls.py"; }
