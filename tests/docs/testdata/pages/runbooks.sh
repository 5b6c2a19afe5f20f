# shellcheck shell=bash
# Functions for the directives of docs/operation/runbooks.md.

start_server_with_holder() {
  start_server
  semctl acquire exports --capacity 1 --holder web-3-4711-9f2c --persist
}

# check_backup loses all data, and restores semserver.backup. A backup of the empty cluster must not replace a good one.
check_backup() {
  mkdir backups
  semctl backup backups --keep 1 | matches 'to backups/semserver-[0-9]{8}T[0-9]{6}Z-[0-9a-f]{16}\.backup$'
  start_server
  semctl backup backups --keep 1
  find backups -type f | wc -l | matches '^2$'

  echo 'semctl restore semserver.backup' >"$SCRATCH/restore"
  confirm "$SCRATCH/restore"
  matches 'Really replace all semaphores by the backup of .* \(2 semaphores with 1 holder\)' <"$STEP.out"
  matches 'restored 2 semaphores with 1 holder, as of' <"$STEP.out"
  semctl holders db | matches job-1
}

acquire_as_two_hosts() {
  semctl acquire reports --capacity 2 --holder batch-1-4711-9f2c4e6a8b0d1f3c --lease 1h
  semctl acquire reports --capacity 2 --holder batch-10-4711-9f2c4e6a8b0d1f3c --lease 1h
}

check_release_of_host() {
  echo 'semctl release --host batch-1' >"$SCRATCH/release"
  confirm "$SCRATCH/release"
  matches '1 of 1 grants released' <"$STEP.out"
  semctl holders reports | matches batch-10-
  semctl delete reports --force --yes
}
