# shellcheck shell=bash
# Functions for the directives of docs/reference/semctl.md.

# queue_behind_spent_budget starts a job that is third in the queue of "llm". The job prints to progress.log.
queue_behind_spent_budget() {
  start_server
  semctl create llm 100 --budget 600/24h --budget-burst 600
  semctl acquire llm --cost 600 --lease 1h
  semctl acquire llm --cost 100 --wait 5m &
  semctl acquire llm --cost 100 --wait 5m &
  await has_field llm waiters 2
  semctl run --sem llm --wait 5m -- true 2>progress.log &
}

# start_server_with_a_waiter starts a server on which "jobs" has two holders and one waiter.
start_server_with_a_waiter() {
  start_server
  semctl create jobs 2
  semctl acquire jobs --lease 1h
  semctl acquire jobs --lease 1h
  semctl acquire jobs --wait 5m &
}
