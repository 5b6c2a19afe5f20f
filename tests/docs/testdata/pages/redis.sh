# shellcheck shell=bash
# Functions for the directives of docs/guides/redis.md.

# check_redis_mode checks what the page says in its prose. Redis and one server are running.
check_redis_mode() {
  redis-cli LLEN sem:jobs:permits | matches '^2$'

  # A semaphore for each customer stands in for groups.
  semctl run --sem export:acme --capacity 5 -- true
  semctl resize export:acme 20 | matches 'capacity 20'

  check_second_server
  check_full_redis_refuses_new_functions
}

check_second_server() {
  new_password password
  serve 7370 semserver --redis redis://127.0.0.1:6379 --listen 0.0.0.0:7370 --http '' --password-file password
  await semctl info jobs --addr 127.0.0.1:7370 --password-file password
  stop 7370
}

# Without its library in Redis, a server is in the position of a new version.
check_full_redis_refuses_new_functions() {
  stop 7360
  redis-cli FUNCTION FLUSH
  redis-cli CONFIG SET maxmemory 1
  semserver --redis redis://127.0.0.1:6379 &
  await readiness_is 'load the function library: OOM'

  redis-cli CONFIG SET maxmemory 0
  await readiness_is '^ok$'
  kill $!
}

readiness_is() { curl localhost:7362/readyz | matches "$1"; }
