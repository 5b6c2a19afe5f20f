# shellcheck shell=bash
# Functions for the directives of docs/operation/cluster.md.

# start_three_nodes FILE runs the command for 10.0.0.1 on node-1 to node-3, each with its own address.
# It adds the flag that the section on load balancers asks for.
start_three_nodes() {
  local n
  start_network
  for n in 1 2 3; do
    sed -e "s/listen 10.0.0.1/listen 10.0.0.$n/" -e 's/^semserver/& --http 0.0.0.0:7362/' "$1" >node-$n.sh
    start_on node-$n sh node-$n.sh
  done
  for n in 1 2 3; do
    await is_ready node-$n
    await on node-$n curl --fail localhost:7362/readyz
  done
}

# check_failover kills the leader while jobs use the one address in SEMSERVER_ADDR. Holders must keep their permits,
# waiters must keep their positions, and new requests must succeed.
check_failover() {
  local lease=20 # seconds; enough for a failover on a busy machine
  local pids=() pid old_leader holders_before
  until old_leader=$(leader); do sleep 0.1; done

  # The balancer decides which node a job reaches. So start jobs until one of them is connected to the leader.
  local n
  for n in {1..10}; do
    semctl run --sem jobs --capacity 100 --lease ${lease}s -- sh -c "touch job-$n; until [ -e finish ]; do sleep 0.5; done" &
    pids+=($!)
    await test -e "job-$n"
    if has_client "$old_leader"; then
      break
    fi
  done
  has_client "$old_leader"

  local position
  semctl acquire turn --capacity 1 --holder blocker --persist
  for position in 1 2 3; do
    semctl run --sem turn --wait 5m -- sh -c "echo $position >>order" &
    pids+=($!)
    await has_field turn waiters $position
  done

  holders_before=$(holders_of jobs)
  ip netns pids "$old_leader" | xargs kill -KILL
  semctl run --sem new --capacity 1 --timeout 1m -- true

  # Only a permit that was renewed after the kill outlasts this.
  sleep $lease
  diff <(echo "$holders_before") <(holders_of jobs)

  touch finish
  semctl release turn blocker --own
  for pid in "${pids[@]}"; do
    wait "$pid"
  done
  xargs <order | matches '^1 2 3$'

  # The rest of the page needs all three nodes.
  rm "$old_leader.log"
  start_on "$old_leader" sh "$old_leader.sh"
  await is_ready "$old_leader"
}

# has_client NODE succeeds if a client is connected to the server on that machine.
has_client() { on "$1" ss --no-header --tcp state established 'sport = 7360' | grep .; }

# holders_of SEMAPHORE prints the holders and their tokens. It fails if there are none.
holders_of() { semctl holders "$1" --json | jq -c '{holder, token}' | grep .; }

# await_local_nodes waits until each of the three nodes on this machine serves requests.
await_local_nodes() {
  local n
  for n in 1 2 3; do
    await semctl list --addr 127.0.0.1:740$n
  done
  await leader
}

# await_other_leader NODE waits until that node is unreachable, and another one leads.
await_other_leader() {
  await has_node "^$1 .*unreachable"
  await leader_is_not "$1"
}

has_node() { semctl node list | matches "$1"; }
leader_is_not() { leader | grep --invert-match "$1"; }

# start_fourth_node FILE runs the command in that file on node-4, and waits until it listens for its peers.
start_fourth_node() {
  start_on node-4 sh "$1"
  await listens_for_peers node-4
}

listens_for_peers() { on "$1" ss --listening --tcp --numeric | matches :7361; }

await_fourth_voter() {
  await is_ready node-4
  await has_node 'node-4 +follower +yes'
}

# start_full_server starts a server on this machine, and adds holders to the semaphore "jobs" until they exceed --max-memory.
start_full_server() {
  unset SEMSERVER_ADDR SEMSERVER_PASSWORD_FILE
  start_server --max-memory 64KiB
  semctl create jobs 1000
  redis-cli -p 7360 -r 500 SEM.ACQUIRE jobs LEASE 600000
}
