# shellcheck shell=bash
# Functions for the directives of docs/reference/semctl.md.

# start_server_with_a_waiter starts a server on which "jobs" has two holders and one waiter.
start_server_with_a_waiter() {
  start_server
  semctl create jobs 2
  semctl acquire jobs --lease 1h
  semctl acquire jobs --lease 1h
  semctl acquire jobs --wait 5m &
}
