# Helpers for the shell scenarios.
# shellcheck shell=bash

: "${SEMSERVER_ADDR:?}" "${SEMSERVER_KEY:?}" "${SEMSERVER_AUTH_ADDR:?}" "${SEMSERVER_USER:?}" "${SEMSERVER_PASSWORD:?}"
: "${SEMSERVER_TLS_ADDR:?}" "${SEMSERVER_TLS_CA:?}"

poll_timeout=60 # seconds; generous, for slow machines
used=()     # semaphores for the final leak check

# at ADDR: prints the redis-cli options for an address.
at() { echo "-h ${1%:*} -p ${1##*:}"; }

# shellcheck disable=SC2046 # the options are words
cli() { redis-cli $(at "$SEMSERVER_ADDR") "$@"; }

# check WHAT GOT WANT: fails unless GOT equals WANT.
check() {
  [ "$2" = "$3" ] && return
  echo "$1: got $2, want $3" >&3
  return 1
}

# until WHAT COMMAND...: retries the command until it succeeds.
until_() {
  local what=$1 end=$((SECONDS + poll_timeout))
  shift
  until "$@"; do
    [ $SECONDS -lt $end ] || { echo "timed out after $poll_timeout s: $what" >&3; return 1; }
    sleep 0.02
  done
}

# info_field KEY NAME: prints a field of SEM.INFO.
info_field() { cli SEM.INFO "$1" | grep -x -A 1 "$2" | tail -n 1; }

# is_queued KEY HOLDER: succeeds if the holder is queued.
is_queued() { cli SEM.WAITERS "$1" | grep -qxF "$2"; }

# is_empty KEY: succeeds if the queue is empty.
is_empty() { [ "$(info_field "$1" waiters)" = 0 ]; }

# step NAME COMMAND...: runs a step. Status 0 means ok and 3 means not applicable, with a note on stdout. Any
# other status is a failure, with the message on file descriptor 3.
step() {
  local name=$1 detail complaint status=0 word=failed complaints
  shift
  complaints=$(mktemp)
  detail=$("$@" 3>"$complaints") || status=$?
  complaint=$(cat "$complaints")
  rm -f "$complaints"
  case $status in
    0) word=ok ;;
    3) word=n/a ;;
    *) detail="${complaint:-status $status} $detail" ;;
  esac
  printf '%s\t%s\t%s\n' "$name" "$word" "${detail//[$'\n\t']/ }"
}

# none REASON: the step does not apply.
none() { echo "$*"; return 3; }

# restarted: asks the harness to restart the server.
restarted() {
  echo restart >&4
  local said
  read -r said
  check "the harness says" "$said" restarted
}

clean() {
  local key
  for key in "${used[@]}"; do
    check "$key: in use" "$(info_field "$key" in_use)" 0 || return
    check "$key: waiters" "$(info_field "$key" waiters)" 0 || return
  done
}
