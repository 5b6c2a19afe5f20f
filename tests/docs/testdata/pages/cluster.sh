# shellcheck shell=bash
# Functions for the directives of docs/operation/cluster.md.

# start_three_nodes FILE runs the command for 10.0.0.1 on node-1 to node-3, each with its own address.
start_three_nodes() {
  local n
  start_network
  for n in 1 2 3; do
    sed "s/listen 10.0.0.1/listen 10.0.0.$n/" "$1" >node-$n.sh
    start_on node-$n sh node-$n.sh
  done
  for n in 1 2 3; do
    await is_ready node-$n
    await on node-$n curl --fail localhost:7362/readyz
  done
}
