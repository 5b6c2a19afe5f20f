# shellcheck shell=bash
# Functions for the directives of docs/guides/migrate.md.

start_servers() {
  start_server
  start_redis
}

check_template() {
  start_server --config semserver.yaml
  semctl run --sem order:1234 --capacity 1 -- true
  has_field order:1234 idle_ms 60000
}

has_all_permits() { redis-cli LLEN sem:db:permits | matches '^8$'; }

# run_recipe creates the keys as the old code would, and uses them once.
run_recipe() {
  redis-cli RPUSH sem:db:permits permit permit permit permit permit permit permit permit
  python3 examples/list-and-zset/recipe.py
  has_all_permits
}

# empty_redis restarts Redis without its data, and waits until semserver has reconnected.
empty_redis() {
  start_redis
  await semctl list
}

check_permits_and_empty_redis() {
  has_all_permits
  empty_redis
}

# check_restored_semaphore succeeds if the template has brought the semaphore back.
check_restored_semaphore() {
  has_all_permits
  has_field db idle_ms -1
}
