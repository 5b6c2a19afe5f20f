# The example that docs/reference/clients.md links to. redis-cli prints one element per line, and an empty line for null.
# It exits with status 0 after an error, unless you pass -e.
# shellcheck shell=bash
# shellcheck disable=SC2034,SC2154 # the scenario, which sources this file, sets and reads the variables

acquire() {
  local key=$1 holder=$2
  grant=$(redis-cli -h "$host" -p "$port" SEM.ACQUIRE "$key" HOLDER "$holder" CAPACITY 8 LEASE 30000)
  token=$(echo "$grant" | sed -n 2p) # empty if no permit is free, or if $grant is an error
  slot=$(echo "$grant" | sed -n 3p)
}

acquire_waiting() {
  local key=$1 holder=$2 wait=$3
  grant=$(redis-cli -h "$host" -p "$port" SEM.ACQUIRE "$key" HOLDER "$holder" CAPACITY 8 LEASE 30000 WAIT "$wait")
  token=$(echo "$grant" | sed -n 2p) # empty if the wait timed out
  slot=$(echo "$grant" | sed -n 3p)
}

renew() {
  local key=$1 holder=$2 token=$3
  lease=$(redis-cli -h "$host" -p "$port" SEM.RENEW "$key" "$holder" LEASE 30000 TOKEN "$token")
}

release() {
  local key=$1 holder=$2 token=$3
  released=$(redis-cli -h "$host" -p "$port" SEM.RELEASE "$key" "$holder" TOKEN "$token") # 0 if it was no longer held
}
