# shellcheck shell=bash
# Functions for the directives of docs/operation/security.md.

# check_existing_logins FILE checks that the users in that ACL file stand in for the two password files.
check_existing_logins() {
  local acl=$SCRATCH/existing.acl
  with_passwords "$1" >"$acl"
  chmod 600 "$acl"
  start_server --acl-file "$acl"

  SEMSERVER_PASSWORD=secret semctl create jobs 1
  await metrics_show_jobs
  as_user metrics SEM.ACQUIRE jobs | matches NOPERM
}

metrics_show_jobs() { curl --user metrics:secret localhost:7362/metrics | matches 'semaphore="jobs"'; }
