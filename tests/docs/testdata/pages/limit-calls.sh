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
