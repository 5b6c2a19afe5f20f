# shellcheck shell=bash
# Helpers for the "run" directives of the pages about operation: other machines, clusters and logins.

# start_network gives this machine the address 10.0.0.100, in a network with the machines of bin/on.
start_network() {
  mount -t tmpfs run /run &&
    ip link add switch up address 02:00:00:00:00:01 type bridge &&
    ip address add 10.0.0.100/24 dev switch
}

# start_on N COMMAND... starts a server on machine N. Its log is node-N.log, and its exit status goes to node-N.status.
start_on() {
  on "$1" true || return # creates the machine, so that the next command does not race for that
  { on "$@" &>"node-$1.log"; echo $? >"node-$1.status"; } &
  disown
}

# await_nodes N... waits until the servers on these machines are ready.
await_nodes() {
  local n
  for n; do
    await grep -q msg=ready "node-$n.log" || { cat "node-$n.log"; return 1; }
  done
}

# start_cluster FLAG... starts a cluster on the machines 1 to 3. Clients need the file "password".
start_cluster() {
  local n
  start_network || return
  new_password secret password
  for n in 1 2 3; do
    start_on $n semserver --data-dir /var/lib/semserver --listen 10.0.0.$n:7360 --http 0.0.0.0:7362 --password-file password \
      --peer-listen 10.0.0.$n:7361 --cluster-secret-file secret --bootstrap-expect 3 --join 10.0.0.1:7361,10.0.0.2:7361,10.0.0.3:7361 "$@"
  done
  await_nodes 1 2 3
}

# leader prints the number of the machine that leads the cluster.
leader() { semctl node list | sed -n 's/^node-\([0-9]\) *leader .*/\1/p' | grep .; }

# new_password FILE... writes a random password to each file.
new_password() {
  local file
  for file; do
    (umask 077 && openssl rand -hex 32 >"$file") || return
  done
}

# serve_user FILE starts an empty server with the ACL rule in that file, and a default user that may do everything.
# "as USER COMMAND..." then sends a Redis command as the rule's user.
serve_user() {
  local hash
  hash=$(printf secret | sha256sum | cut -d' ' -f1)
  (umask 077 && sed -e "s/HASH/$hash/" -e '$a user default on nopass ~* +@all' "$1" >"$SCRATCH/users.acl")
  start_server --acl-file "$SCRATCH/users.acl"
}
as() { redis-cli -p 7360 --user "$1" --pass secret --no-auth-warning "${@:2}"; }

# says PATTERN COMMAND... succeeds if the output of the command matches, whatever its exit status.
says() {
  local output
  output=$("${@:2}" 2>&1) || true
  grep -qE -- "$1" <<<"$output" || { echo "no match for \"$1\" in: $output"; return 1; }
}

# start_prometheus FILE starts Prometheus with the scrape configuration in that file and our alerts. It scrapes each
# second, and finds its password in this directory.
start_prometheus() {
  {
    echo 'global: {scrape_interval: 1s}'
    echo 'rule_files: [deploy/prometheus/alerts.yaml]'
    sed 's|/etc/prometheus/||' "$1"
  } >prometheus.yaml
  serve 9090 prometheus --config.file prometheus.yaml --storage.tsdb.path "$SCRATCH/prometheus"
}

# promql QUERY prints the result of a query.
promql() { promtool query instant http://localhost:9090 "$1"; }

# crowd N COMMAND... sends an inline Redis command on each of N connections, which stay open.
crowd() {
  local i connection
  for ((i = 0; i < $1; i++)); do
    exec {connection}<>/dev/tcp/10.0.0.1/7360 || return
    printf 'AUTH %s\r\n%s\r\n' "$(<password)" "${*:2}" >&"$connection"
  done
}
