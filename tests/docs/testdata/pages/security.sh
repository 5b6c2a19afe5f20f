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

# repeat_block TEXT runs the page's block that contains the text, as a reader would paste it: without `set -e`.
repeat_block() { awk -v RS='```(sh)?' -v text="$1" 'index($0, text)' docs/operation/security.md | sh; }
create_ca() { repeat_block keyCertSign; }
renew_certificates() { repeat_block subjectAltName=; }

# check_failures_keep_the_files creates the CA a second time, and renews with a key that is not the CA's.
check_failures_keep_the_files() {
  sha256sum ca/* ca.pem {server,client}.{key,pem} >"$SCRATCH/sums"
  create_ca |& matches 'File exists'

  mv ca/key.pem "$SCRATCH/key.pem"
  cp client.key ca/key.pem
  renew_certificates |& matches match
  mv "$SCRATCH/key.pem" ca/key.pem

  sha256sum --check "$SCRATCH/sums"
}

# check_job_survives_new_certificates renews the certificates and then changes the CA, while a job holds a permit.
check_job_survives_new_certificates() {
  # As on another machine, the job has its own copy of ca.pem.
  local -x SEMCTL_TLS_CA=$SCRATCH/ca.pem SEMCTL_TLS_CERT=client.pem SEMCTL_TLS_KEY=client.key
  cp ca.pem "$SEMCTL_TLS_CA"
  start_server --tls-cert server.pem --tls-key server.key --tls-client-ca ca.pem
  semctl run --sem report --capacity 1 -- sh -c 'until [ -e finished ]; do sleep 0.1; done' &
  local job=$!
  await has_field report in_use 1

  cp server.pem "$SCRATCH/last-year.pem"
  renew_certificates
  cmp server.pem "$SCRATCH/last-year.pem" | matches differ
  reconnect_job

  mv ca old-ca
  create_ca
  cp ca.pem "$SEMCTL_TLS_CA"
  reconnect_job

  renew_certificates
  reconnect_job

  cp ca/cert.pem ca.pem
  cp ca.pem "$SEMCTL_TLS_CA"
  reconnect_job

  touch finished
  wait "$job"
  has_field report releases 1
}

# reconnect_job makes the server load its files, and disconnects the job. It waits until the job has connected again.
reconnect_job() {
  # shellcheck disable=SC2154 # helpers.sh defines servers
  kill -HUP "${servers[7360]}"
  await serves_current_certificate
  tls_cli CLIENT KILL USER default | matches '^[1-9]'
  await job_is_connected
}

serves_current_certificate() { openssl s_client -connect 127.0.0.1:7360 </dev/null | openssl x509 | cmp - server.pem; }
job_is_connected() { tls_cli CLIENT LIST | matches 'cmd=sem\.'; }
tls_cli() { redis-cli -p 7360 --tls --cacert "$SEMCTL_TLS_CA" --cert client.pem --key client.key "$@"; }
