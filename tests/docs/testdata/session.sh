# shellcheck shell=bash
# Prepares the shell of a page. It runs in new namespaces, with REPOSITORY and SCRATCH set by run_test.go.

export TESTDATA=$REPOSITORY/tests/docs/testdata
export PATH=$REPOSITORY/bin:$TESTDATA/bin:$REPOSITORY/.cache/docs/python/bin:$PATH:/usr/sbin
export PIP_NO_INDEX=1 PIP_FIND_LINKS=$REPOSITORY/.cache/docs/wheels
export npm_config_offline=true npm_config_cache=$REPOSITORY/.cache/docs/npm
export CGO_ENABLED=0 GOFLAGS=-trimpath # as in `make build`, so that Go finds the packages in its cache
unset "${!SEMSERVER_@}" "${!SEMCTL_@}" {http,https,all}_proxy {HTTP,HTTPS,ALL}_PROXY
unset ARGS MAKEFLAGS MAKELEVEL # of `make test-docs`, which a page's own make must not inherit

# The host names in the pages are this machine.
ip link set lo up || exit
echo "127.0.0.1 localhost $HOSTNAME vllm api.example.com sem-1 sem-2 sem-3" >"$SCRATCH/hosts"
echo "10.0.0.100 SERVER semserver.internal" >>"$SCRATCH/hosts" # after start_network
mount --bind "$SCRATCH/hosts" /etc/hosts || exit

# begin_step FILE and end_step surround each step. end_step prints the status of the first command that has failed, or 0.
begin_step() {
  export OUTPUT=$1.out
  failure=
}
end_step() { echo "${failure:-0}"; }
trap 'failure=${failure:-$?}' ERR

# redis-cli formats its replies only for a terminal, and the pages show them formatted. So ask for that format, unless the
# page pipes or redirects the output.
redis-cli() {
  if [ /proc/self/fd/1 -ef "$OUTPUT" ]; then
    set -- --no-raw "$@"
  fi
  command redis-cli "$@"
}

# curl shows no progress in a terminal.
export CURL_HOME=$SCRATCH
echo no-progress-meter >"$CURL_HOME/.curlrc"

# confirm FILE runs the commands of a file in a terminal, and answers their question with yes.
confirm() {
  { await grep -q 'y/N' "$OUTPUT" && echo y; } | script --quiet --return --command "bash $1" /dev/null
}

# The remaining functions are for "run" directives too.

# shellcheck source=operation.sh
source "$TESTDATA/operation.sh"

# await COMMAND... repeats a command until it succeeds, for up to a minute.
await() {
  local deadline=$((SECONDS + 60))
  until "$@" &>"$SCRATCH/await.out"; do
    if ((SECONDS > deadline)); then
      cat "$SCRATCH/await.out"
      return 1
    fi
    sleep 0.1
  done
}

# listening PORT succeeds if a program accepts connections on the port.
listening() { [ -n "$(ss --no-header --listening --tcp "sport = $1")" ]; }

# serve PORT COMMAND... starts a command as in another terminal, and waits until it is ready. It replaces the command that
# had the port. The shell's own jobs do not include it.
declare -A servers # the process group by port
serve() {
  stop "$1"
  setsid "${@:2}" &
  servers[$1]=$!
  disown

  # The command may compile the program first, so wait for as long as it runs.
  until listening "$1"; do
    kill -0 "${servers[$1]}" || return
    sleep 0.1
  done
  [ "$1" != 7360 ] || await answers
}

# answers succeeds if the server executes a request, or rejects it for lack of a login.
answers() { semctl list || [ $? -ne 69 ]; }

# stop PORT ends the command that serve has started, as Ctrl-C would.
stop() {
  local group=${servers[$1]:-}
  [ -n "$group" ] || return 0
  kill -- "-$group"
  while kill -0 -- "-$group" 2>/dev/null; do sleep 0.1; done
  unset "servers[$1]"
}

# start_server FLAG... starts an empty semserver on the default ports.
start_server() {
  stop 7360
  rm -rf semserver-data
  serve 7360 semserver "$@"
}

# require_tls restarts semserver with TLS, under the names sem-1 to sem-3. Only the user "app" can acquire. It writes the
# files that a client needs, ca.pem and password.
require_tls() {
  openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -subj /CN=semserver \
    -addext subjectAltName=DNS:sem-1,DNS:sem-2,DNS:sem-3,IP:127.0.0.1 -keyout server.key -out ca.pem || return
  echo password >password
  printf '%s\n' 'user app on >password ~* +@all' 'user default on nopass ~* +@connection +@read' >users.acl
  export SEMCTL_TLS_CA=$PWD/ca.pem
  serve 7360 semserver --tls-cert ca.pem --tls-key server.key --acl-file users.acl
}

# restart_server starts semserver again with its data, after `stop 7360` or require_tls.
restart_server() {
  unset SEMCTL_TLS_CA
  serve 7360 semserver
}

# has_field SEMAPHORE FIELD VALUE succeeds if SEM.INFO reports this value.
has_field() { semctl info "$1" --json | grep "\"$2\":$3[,}]"; }

# enter_project changes to an empty directory, next to the clone, which it can reach as ../semserver. `cd -` returns.
enter_project() {
  ln -s "$PWD" "$SCRATCH/semserver"
  mkdir "$SCRATCH/project"
  cd "$SCRATCH/project" || return
}

# start_redis starts an empty Redis on its default port.
start_redis() { serve 6379 redis-server --save ''; }

# start_upstream PORT starts an HTTP service that fails requests without a fencing token. On port 443 it uses TLS.
start_upstream() {
  if [ "$1" = 443 ]; then
    export SSL_CERT_FILE=$SCRATCH/upstream.pem
    openssl req -x509 -newkey ed25519 -nodes -subj /CN=upstream -addext subjectAltName=DNS:api.example.com \
      -keyout "$SSL_CERT_FILE.key" -out "$SSL_CERT_FILE" || return
  fi
  serve "$1" python3 "$TESTDATA/python/upstream.py" "$1"
}
