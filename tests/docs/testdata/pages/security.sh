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

# check_password_can_be_added gives the password to the clients, and then to the server. The holder must keep its permit.
check_password_can_be_added() {
  on node-1 redis-cli -h SERVER -p 7360 SEM.SCAN 0 | matches NOAUTH

  start_server --listen 0.0.0.0:7360 --protected-mode no
  local -x SEMSERVER_PASSWORD_FILE=$PWD/password
  curl --fail -H "Authorization: Bearer $(<password)" localhost:7362/v1/semaphores
  semctl acquire jobs --capacity 1 --holder job-1 --lease 1h

  serve 7360 semserver --listen 0.0.0.0:7360 --password-file password
  redis-cli -p 7360 SEM.SCAN 0 | matches NOAUTH
  semctl renew jobs job-1
}

check_tls() {
  redis-cli -p 7360 --tls --cacert ca.pem SEM.SCAN 0 | matches NOAUTH
  redis-cli -p 7360 PING | matches DENIED
  check_failures_keep_the_files
  check_job_survives_new_certificates
}

# check_users TEAM EXISTING checks the users of both ACL files, and that of the example.
check_users() {
  check_team "$1"
  check_loader
  check_existing_logins "$2"
}

# check_team FILE adds the user billing to the ACL file of the running server, which must reload it.
check_team() {
  with_passwords "$1" >>users.acl
  await billing run --sem billing:db --capacity 2 -- true
  billing run --sem cache-1 -- true |& matches 'cache-1: NOPERM this user has no permissions to access one of the keys'
  billing resize billing:db 500 |& matches NOPERM
  billing delete billing:db --yes |& matches NOPERM
  billing create billing:db 500 |& matches CONFLICT
  billing create billing:new 500

  billing create billing:db 2 --idle 1h
  semctl --addr localhost --tls-ca ca.pem --user operator --password-file operator.password resize billing:db 2 --idle 0
  billing create billing:db 2 --idle 1h |& matches 'CONFLICT.* no IDLE'
}

billing() { SEMSERVER_PASSWORD=secret semctl --addr localhost --tls-ca ca.pem --user billing "$@"; }

check_loader() {
  grep '^user loader ' examples/users.acl >loader.acl
  start_server_with_user loader.acl
  as_user loader SEM.ACQUIRE cache-1 CAPACITY 1 HOLDER job | matches '^job$'
  as_user loader SEM.INFO deploy | matches NOPERM
  as_user loader SEM.RESIZE cache-1 500 | matches NOPERM
  as_user loader SEM.DELETE cache-1 | matches NOPERM
}

# check_groups FILE checks that the user acme in that ACL file is confined to its groups.
check_groups() {
  start_server_with_user "$1"
  semctl create llm 20
  as_user acme SEM.ACQUIRE llm GROUP acme:batch HOLDER job | matches '^job$'
  as_user acme SEM.ACQUIRE llm GROUP globex | matches NOPERM
  as_user acme SEM.ACQUIRE llm | matches NOPERM

  semctl acquire llm --group globex --holder report
  as_user acme SEM.RELEASE llm report | matches '^0$'
}

check_allowed_hosts() {
  on node-1 curl --fail -H 'Host: semserver.default.svc' SERVER:7362/v1/semaphores
  on node-1 curl SERVER:7362/v1/semaphores | matches DENIED
}
