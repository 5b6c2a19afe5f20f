# shellcheck shell=bash
# Functions for the directives of docs/operation/sizing.md.

# start_full_server starts a server, and adds holders to the semaphore "jobs" until they exceed --max-memory.
start_full_server() {
  start_server --max-memory 64KiB
  semctl create jobs 1000
  redis-cli -p 7360 -r 500 SEM.ACQUIRE jobs LEASE 600000
}
