# shellcheck shell=bash
# Functions for the directives of docs/guides/limit-http.md.

# start_upstream PORT starts an HTTP service that fails requests without a fencing token. On port 443 it uses TLS.
start_upstream() {
  if [ "$1" = 443 ]; then
    export SSL_CERT_FILE=$SCRATCH/upstream.pem
    openssl req -x509 -newkey ed25519 -nodes -subj /CN=upstream -addext subjectAltName=DNS:api.example.com \
      -keyout "$SSL_CERT_FILE.key" -out "$SSL_CERT_FILE"
  fi
  serve "$1" python3 "$TESTDATA/python/upstream.py" "$1"
}

await_both() {
  await listening 8000
  await listening 8080
}

# replace_upstream waits until the page's first service and proxy have ended, and then takes the service's port.
replace_upstream() {
  wait
  start_upstream 8000
}

check_forwarding() { curl --fail localhost:8080/v1/items; }

# check_group_hash GROUP succeeds if a proxy puts the page's API key into that group.
check_group_hash() {
  serve 8080 semctl proxy --upstream http://vllm:8000 --sem llm --group-header Authorization --group-hash --wait 1s
  semctl groups llm "$1" | matches "^$1 "
  semctl pause llm 1h --group "$1"
  curl -H 'Authorization: Bearer sk-alice' localhost:8080/v1/items | matches '"wait_reason":"pause"'
}
