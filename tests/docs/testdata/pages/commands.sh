# shellcheck shell=bash
# Functions for the directives of docs/reference/commands.md.

# start_node_1 starts a cluster of one node that can get more, and waits until it is ready.
start_node_1() {
  start_server --node-id n1 --peer-listen 127.0.0.1:7361 --bootstrap-expect 1
  await command redis-cli -e -p 7360 SEM.PING
}

# start_node_2 starts an empty node that waits to be added.
start_node_2() {
  serve 7371 semserver --data-dir n2 --node-id n2 --listen 127.0.0.1:7370 --http '' --peer-listen 127.0.0.1:7371
}
