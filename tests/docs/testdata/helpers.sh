# shellcheck shell=bash
# Functions for the "run" and "await" directives of all pages. Those that only one page needs are in pages/.
# A function ends at the first command that fails, as with `set -e`. Under `await` or in a pipeline, only its last
# command counts.

# Checks

# COMMAND | matches PATTERN succeeds if a line matches the extended regular expression. Unlike grep, it shows its input
# when it fails. The exit status of the command does not count. For an error message, use |& instead of |.
matches() {
  local input
  input=$(cat)
  if ! grep -qE -- "$1" <<<"$input"; then
    printf 'no line matches "%s" in:\n%s\n' "$1" "$input"
    return 1
  fi
}

# has_field SEMAPHORE FIELD VALUE succeeds if SEM.INFO reports this value.
has_field() { semctl info "$1" --json | matches "\"$2\":$3[,}]"; }

# listening PORT succeeds if a program accepts connections on the port.
listening() { [ -n "$(ss --no-header --listening --tcp "sport = $1")" ]; }

# await COMMAND... repeats a command until it succeeds, for up to a minute. The directive "await" calls it.
await() {
  local deadline=$((SECONDS + 60))
  until "$@" &>"$SCRATCH/await.out"; do
    if ((SECONDS > deadline)); then
      echo "\"$*\" still fails after a minute:"
      cat "$SCRATCH/await.out"
      return 1
    fi
    sleep 0.1
  done
}

# Servers on this machine

# serve PORT COMMAND... starts a command as in another terminal, and waits until it is ready. It replaces the command that
# had the port. The shell's own jobs do not include it. The directive "serves" calls it.
declare -A servers # the process group by port
serve() {
  local port=$1
  stop "$port"
  setsid "${@:2}" &
  servers[$port]=$!
  disown

  # The command may compile the program first, so wait for as long as it runs.
  until listening "$port"; do
    if ! kill -0 "${servers[$port]}" 2>/dev/null; then
      echo "\"${*:2}\" has ended without listening on port $port"
      return 1
    fi
    sleep 0.1
  done
  if [ "$port" = 7360 ]; then
    await semserver_answers
  fi
}

# semserver_answers succeeds if the server executes a request, or rejects it for lack of a login.
semserver_answers() {
  local unavailable=69
  semctl list || [ $? -ne $unavailable ]
}

# stop PORT [SIGNAL] ends the command that serve has started, by default as Ctrl-C would.
stop() {
  local group=${servers[$1]:-}
  [ -n "$group" ] || return 0
  kill -s "${2:-TERM}" -- "-$group"
  while kill -0 -- "-$group" 2>/dev/null; do sleep 0.1; done
  unset "servers[$1]"
}

# start_redis starts an empty Redis on its default port.
start_redis() { serve 6379 redis-server --save ''; }

# start_postgres starts an empty PostgreSQL, and points the clients at it.
start_postgres() {
  local as_nobody=(unshare --map-user=nobody) # PostgreSQL refuses to run as root
  local dir
  for dir in /usr/lib/postgresql/*/bin; do
    PATH+=:$dir # Debian keeps the programs out of the PATH
  done
  export PGHOST=127.0.0.1 PGUSER=postgres PGDATA=$SCRATCH/postgres

  "${as_nobody[@]}" initdb --username=postgres --auth=trust --no-locale --encoding=UTF8 --no-sync
  serve 5432 "${as_nobody[@]}" postgres --unix_socket_directories= --fsync=off
  await run-sql <(echo 'SELECT 1')
}

# start_server FLAG... starts an empty semserver on the default ports.
start_server() {
  stop 7360
  rm -rf semserver-data
  serve 7360 semserver "$@"
}

# restart_server starts semserver again with its data, after `stop 7360` or restart_server_with_tls.
restart_server() {
  unset SEMCTL_TLS_CA SEMCTL_TLS_CERT SEMCTL_TLS_KEY
  serve 7360 semserver
}

# restart_server_with_tls FLAG... serves TLS under the names sem-1 to sem-3. Only the user "app" can acquire. It writes the
# files that a client needs, ca.pem and password.
restart_server_with_tls() {
  openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -subj /CN=semserver \
    -addext subjectAltName=DNS:sem-1,DNS:sem-2,DNS:sem-3,IP:127.0.0.1 -keyout server.key -out ca.pem
  echo password >password
  printf '%s\n' 'user app on >password ~* +@all' 'user default on nopass ~* +@connection +@read' >users.acl
  export SEMCTL_TLS_CA=$PWD/ca.pem
  serve 7360 semserver --tls-cert ca.pem --tls-key server.key --acl-file users.acl "$@"
}

# restart_server_with_client_certificates also requires a certificate, which it writes to client.pem and client.key.
restart_server_with_client_certificates() {
  openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -subj /CN=app -keyout client.key -out client.pem
  export SEMCTL_TLS_CERT=$PWD/client.pem SEMCTL_TLS_KEY=$PWD/client.key
  restart_server_with_tls --tls-client-ca client.pem
}

# Logins

# new_password FILE writes a random password to the file.
new_password() { (umask 077 && openssl rand -hex 32 >"$1"); }

# with_passwords FILE prints the ACL rules of that file, with the hash of "secret" in place of each HASH.
with_passwords() { sed "s/HASH/$(printf secret | sha256sum | cut -d' ' -f1)/" "$1"; }

# start_server_with_user FILE starts an empty server with the user of the ACL rule in that file, whose password
# becomes "secret". The default user may do everything.
start_server_with_user() {
  local acl=$SCRATCH/users.acl
  with_passwords "$1" >"$acl"
  echo 'user default on nopass ~* +@all' >>"$acl"
  chmod 600 "$acl"
  start_server --acl-file "$acl"
}

# as_user USER COMMAND... sends a Redis command as the user of start_server_with_user.
as_user() { redis-cli -p 7360 --user "$1" --pass secret --no-auth-warning "${@:2}"; }

# Other machines. `on node-1 COMMAND...` runs a command on one; see bin/on.

# start_network gives this machine the address 10.0.0.100, in a network with the others.
start_network() {
  mount -t tmpfs run /run # for `ip netns`
  ip link add switch up address 02:00:00:00:00:01 type bridge
  ip address add 10.0.0.100/24 dev switch
}

# start_on NODE COMMAND... starts a server on a machine. NODE.log gets its log, and at last its exit status.
start_on() {
  on "$1" true # creates the machine, so that the next command does not race for that
  {
    on "$@"
    echo "exit status $?"
  } &>"$1.log" &
  disown
}

# is_ready NODE succeeds if the server on that machine has logged that it is ready.
is_ready() { matches msg=ready <"$1.log"; }

# start_cluster FLAG... starts a cluster on node-1 to node-3. Clients need the file "password".
start_cluster() {
  local n
  start_network
  new_password secret
  new_password password
  for n in 1 2 3; do
    start_on node-$n semserver --data-dir /var/lib/semserver --listen 10.0.0.$n:7360 --http 0.0.0.0:7362 --password-file password \
      --peer-listen 10.0.0.$n:7361 --cluster-secret-file secret --bootstrap-expect 3 --join 10.0.0.1:7361,10.0.0.2:7361,10.0.0.3:7361 "$@"
  done
  for n in 1 2 3; do
    await is_ready node-$n
  done
}

# leader prints the label of the cluster's leader, such as node-2. It fails if there is none.
leader() { semctl node list | awk '$2 == "leader" { print $1 }' | grep .; }
