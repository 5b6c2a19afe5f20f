# shellcheck shell=bash
# Functions for the directives of docs/guides/protect-a-database.md.

job=(python3 "$TESTDATA/pages/protect-a-database.py")

# show_core prints the part of database.py that the page shows. The comparison leaves out the page's comments.
show_core() { sed -n '/^pool = /,$ { s/  # .*//; p }' examples/postgres/database.py; }

# check_examples starts the servers, and tests the files in examples/postgres. The page's own blocks can then import them.
check_examples() {
  export PYTHONPATH=$PWD/examples/postgres
  start_server
  start_postgres
  sql 'CREATE TABLE sales (example text, backend int)'

  check_transactions
  check_deployment
  check_crash
}

check_advisory_locks() { "${job[@]}" lock; }

sql() { psql --no-psqlrc --tuples-only --no-align --command "$1"; }

# has_queries N succeeds if PostgreSQL is running that many long queries.
has_queries() {
  sql "SELECT count(*) FROM pg_stat_activity WHERE state = 'active' AND query LIKE 'SELECT pg_sleep%'" | matches "^$1$"
}

# request STATEMENT has the web service run it.
request() { curl --get --data-urlencode "statement=$1" localhost:8000; }

# check_transactions tests the three examples at once, because each loss takes until the next renewal.
check_transactions() {
  local example pid pids=()
  for example in threads sqlalchemy asyncio; do
    "${job[@]}" check_example $example &
    pids+=($!)
  done
  "${job[@]}" lose_after_the_commit
  for pid in "${pids[@]}"; do
    wait "$pid"
  done
  has_field db in_use 0
}

# check_deployment sends SIGTERM to the service during a request, which runs until the table "finish" has a row.
check_deployment() {
  sql 'CREATE TABLE finish ()'
  serve 8000 "${job[@]}" serve &>service.log
  request "DO 'BEGIN WHILE NOT EXISTS (TABLE finish) LOOP PERFORM pg_sleep(0.05); END LOOP; END'" >response &
  await has_field db in_use 1

  { await grep 'Waiting for connections to close' service.log && sql 'INSERT INTO finish DEFAULT VALUES'; } &
  stop 8000
  wait
  matches served <response
  has_field db in_use 0
  has_field db expirations 0
}

# check_crash kills the service while it holds all permits. The first request of its replacement must get one before
# its wait ends, which the default lease would not allow.
check_crash() {
  serve 8000 "${job[@]}" serve
  for _ in {1..8}; do
    request 'SELECT pg_sleep(3600)' &
  done
  run-sql <(echo 'SELECT pg_sleep(3600)') & # without OPTIONS
  await has_queries 9
  semctl holders db --json | jq --slurp --exit-status 'length == 8 and all(.remaining_ms <= 10000)'

  kill -KILL $!
  stop 8000 KILL
  serve 8000 "${job[@]}" serve
  request 'SELECT 1' | matches served

  # Only the query without OPTIONS has outlived its client.
  has_queries 1
  await has_field db expirations 8
}
