# shellcheck shell=bash
# Functions for the directives of docs/operation/troubleshooting.md.

# queue_behind_group_limit starts a server with a password, on which one request waits for its group's limit.
queue_behind_group_limit() {
  new_password password
  export SEMSERVER_PASSWORD_FILE=password # both semserver and semctl read it
  start_server
  semctl create exports 50 --group-limit 1
  semctl acquire exports --group acme --lease 1h
  semctl acquire exports --group acme --wait 5m &
}
