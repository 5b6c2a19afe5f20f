#!/bin/sh
# guard.sh COMMAND …: runs a command while holding one of two permits of "loader".
# To use another server, set REDISCLI='redis-cli -h a.example -p 7360 --tls --cacert ca.pem'
# Pass a password in REDISCLI_AUTH.
set -u
[ $# -gt 0 ] || { echo "usage: guard.sh COMMAND …" >&2; exit 64; }
redis=${REDISCLI:-redis-cli -p 7360}
lease=30 # seconds
# The holder ID is unique to this run.
holder=$(hostname)-$$-$(date +%s)
acquire="SEM.ACQUIRE loader HOLDER $holder CAPACITY 2 LEASE ${lease}000"
cli_timeout=7 # seconds; a server without a leader takes five to reject a request
cli() { timeout $cli_timeout $redis "$@"; }

# Leave the queue and release the permit on every exit.
release() {
  trap : HUP INT TERM
  cli SEM.CANCEL loader "$holder"
  cli SEM.RELEASE loader "$holder"
}
waiter='' # PID of the waiting redis-cli
trap 'release >/dev/null 2>&1' EXIT
trap 'kill $waiter 2>/dev/null; exit 143' HUP INT TERM

# Wait in the background, so that traps can run. Then repeat the idempotent request to read the grant.
timeout 65 $redis $acquire WAIT 60000 >/dev/null & waiter=$!
wait $waiter; waiter=''
grant=$(cli $acquire)
token=$(echo "$grant" | sed -n 2p)
[ "$token" ] || { echo "no permit: ${grant:-timed out, or cannot connect with: $redis}" >&2; exit 75; }

# expiry is the earliest Unix time at which the lease can expire.
expiry=0
left() { echo $((expiry - $(date +%s))); }
renew() {
  sent_at=$(date +%s)
  granted=$(cli SEM.RENEW loader "$holder" LEASE ${lease}000 TOKEN "$token")
  case $granted in
    0) expiry=0 ;;
    [1-9]*) expiry=$((sent_at + granted / 1000)) ;;
  esac
}
renew # the age of the grant is unknown
[ $expiry -gt 0 ] || { echo "the permit is lost" >&2; exit 75; }

# Use a shorter timeout from now on, so that a slow server cannot delay the expiry check.
cli_timeout=2

# Run the job with our stdin, forward signals, and renew until it exits.
stop=''
trap 'stop=yes' HUP INT TERM
{ "$@" <&3 3<&- & } 3<&0
job=$!
while kill -0 $job 2>/dev/null; do
  [ ! "$stop" ] || { kill $job; stop=''; }
  [ "$(left)" -gt $((lease * 2 / 3)) ] || renew
  [ "$(left)" -gt $((lease / 6)) ] || { echo "the permit is lost" >&2; kill $job; break; }
  sleep 1 & wait $!
done
wait $job
