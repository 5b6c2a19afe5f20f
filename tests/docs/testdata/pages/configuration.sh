# shellcheck shell=bash
# Functions for the directives of docs/reference/configuration.md.

# check_configuration FILE starts a server with the file, and uses its password and its template from another machine.
check_configuration() {
  local password=/run/secrets/semserver
  start_network # which also gives us our own /run
  mkdir /run/secrets
  new_password $password
  start_server --config "$1"
  SEMSERVER_ADDR=SERVER SEMSERVER_PASSWORD_FILE=$password on node-1 semctl run --sem customer:7 -- work | matches 'customer:7 1/4'
}

check_status_of_invalid_configuration() {
  local status=0
  semserver --max-clients many || status=$?
  [ $status = 2 ]
}
