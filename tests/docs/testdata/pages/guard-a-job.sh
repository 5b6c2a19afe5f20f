# shellcheck shell=bash
# Functions for the directives of docs/guides/guard-a-job.md.

# check_crontab FILE runs the job of a crontab as cron would, with only the file's variables. The folder "root" stands for /.
check_crontab() {
  local variables job
  mkdir -p root/etc root/usr/local/bin
  ln -s "$(command -v semctl)" root/usr/local/bin
  ln -s "$TESTDATA/bin/work" root/usr/local/bin/report.sh
  new_password root/etc/semserver-password
  readarray -t variables < <(grep '=' "$1" | sed "s|=/|=$PWD/root/|")
  read -r _ _ _ _ _ _ job < <(tail -n 1 "$1") # after the schedule and the user

  stop 7360
  serve 7360 semserver --data-dir cron-data --password-file root/etc/semserver-password
  env --ignore-environment "${variables[@]}" sh -c "$job" | matches 'working with daily-report 1/1'

  # A job that hangs is stopped, and cron has something to mail.
  semctl --password-file root/etc/semserver-password delete daily-report --force --yes
  job=${job/ 2h / 100ms }
  env --ignore-environment "${variables[@]}" sh -c "${job/report.sh/sleep 30} || true" |& matches 'reached its time limit'
  restart_server
}

# check_backup runs the page's pipeline as a script, with a gzip that starts after the script has ended.
check_backup() {
  echo 'set -euo pipefail' >backup.sh
  grep -o '\./dump .* >copy' docs/guides/guard-a-job.md >>backup.sh
  printf '#!/bin/sh\necho rows\n' >dump
  chmod +x dump
  echo 'gzip() { sleep 2; command gzip; }; exec > >(tee log) 2>&1' >prelude
  BASH_ENV=prelude semctl run --sem backup --capacity 1 --time-limit 1m -- bash backup.sh
  gunzip <dump.gz | matches '^rows$'
}

# use_redis_mode replaces the server, so that the page covers both modes.
use_redis_mode() {
  start_redis
  start_server --redis redis://127.0.0.1:6379
}

# check_starts sees eight services load while two wait. In the end, all ten run, and none holds a permit.
check_starts() {
  await lists_starts '8 +8 +2 +[^ ]+ +capacity'
  await has_field web-start waiters 0
  await lists_starts '8 +0 +0 +- +-'
  curl --fail --fail-early '127.0.0.1:[8001-8010]'
}

# lists_starts PATTERN succeeds if the columns from CAPACITY on match.
lists_starts() { semctl list web-start | matches "^web-start +$1"; }
