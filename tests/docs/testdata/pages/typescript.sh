# shellcheck shell=bash
# Functions for the directives of sdk/typescript/README.md.

# enter_project changes to an empty npm project, which can reach the clone as ../semserver. `cd -` returns.
enter_project() {
  ln -s "$PWD" "$SCRATCH/semserver"
  mkdir "$SCRATCH/project"
  cd "$SCRATCH/project" || return
  echo '{}' >package.json
}

# put_outdated_certificates_in_place changes to a directory with files that the server does not accept. Those that it
# accepts are in renewed/. `cd -` returns.
put_outdated_certificates_in_place() {
  mkdir -p "$SCRATCH/tls/renewed"
  cp password "$SCRATCH/tls"
  cp ca.pem client.pem client.key "$SCRATCH/tls/renewed"
  cd "$SCRATCH/tls" || return
  openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -subj /CN=old -keyout client.key -out client.pem
  cp client.pem ca.pem
}
