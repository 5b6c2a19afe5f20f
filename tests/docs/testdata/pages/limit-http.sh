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
