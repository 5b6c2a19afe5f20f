# shellcheck shell=bash
# Functions for the directives of docs/operation/monitoring.md.

# start_scraped_cluster FILE starts a cluster with the semaphore "llm", and Prometheus with the scrape configuration in
# that file and our alerts. Prometheus scrapes each second, and finds its password in this directory.
start_scraped_cluster() {
  new_password semserver-password
  start_cluster --metrics-password-file semserver-password
  cluster_semctl create llm 9 --budget 1000/1m
  cp deploy/prometheus/alerts.yaml .
  {
    echo 'global: {scrape_interval: 1s}'
    sed 's|/etc/prometheus/||' "$1"
  } >prometheus.yaml
  promtool check config prometheus.yaml | matches 'rules found'
  serve 9090 prometheus --config.file prometheus.yaml --storage.tsdb.path "$SCRATCH/prometheus"
  await has_result 'count(semserver_semaphore_capacity) == 3'
}

cluster_semctl() { semctl "$@" --addr 10.0.0.1 --password-file password; }

# has_result QUERY succeeds if Prometheus finds a series for the query.
has_result() { promtool query instant http://localhost:9090 "$1" | matches '=>'; }

# check_budget_query FILE spends some of the budget, and waits until the query in that file shows it.
check_budget_query() {
  cluster_semctl acquire llm --cost 50
  await has_result "$(<"$1") > 0"
}

# check_usage_query FILE lets a group work until the query in that file shows it.
check_usage_query() {
  await has_usage "$(<"$1")"
  stop 9090
}

has_usage() {
  cluster_semctl acquire exports --capacity 100 --group acme --lease 1s
  has_result "$1 > 0"
}

check_that_only_matching_names_have_metrics() {
  semctl create other 1
  semctl create llm:a 1
  semctl create deploy 1
  await has_metrics 'deploy llm:a'
}

# has_metrics NAMES succeeds if exactly these semaphores have metrics, in alphabetical order.
has_metrics() {
  curl localhost:7362/metrics | grep ^semserver_semaphore_capacity | cut -d'"' -f2 | sort | xargs | matches "^$1\$"
}

# check_that_viewer_can_only_read FILE checks the user in that ACL file.
check_that_viewer_can_only_read() {
  start_server_with_user "$1"
  semctl create jobs 1
  curl --fail --user viewer:secret localhost:7362/v1/semaphores | matches jobs
  as_user viewer SEM.NODE LIST | matches leader

  as_user viewer SEM.RESIZE jobs 2 | matches NOPERM
  as_user viewer SEM.ACQUIRE jobs | matches NOPERM
  as_user viewer SEM.DELETE jobs | matches NOPERM
  as_user viewer SEM.NODE TRANSFER | matches NOPERM
  stop 7360
  rm -r semserver-data
}

check_forced_release_is_logged() {
  matches 'level=GRANT msg=granted .* permits=1 group="" waited_ms=0 replayed=false cost=1 user=default address=127' <semserver.log
  semctl acquire deploy --holder job-2 --lease 1h
  redis-cli -p 7360 SEM.RELEASE deploy job-2 FORCE | matches '^1$'
  await grep 'released by force.*job-2' semserver.log
}
