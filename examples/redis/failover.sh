#!/bin/sh
# Fails a Redis master over with Sentinel, and loses no write. A plain SENTINEL FAILOVER can lose the last grants of raw
# clients, and of servers that reach Redis through a proxy or a DNS name.
#
#     MASTER=redis://10.0.0.1:6379 SENTINEL=redis://10.0.0.1:26379 NAME=mymaster REPLICAS=2 ./failover.sh
#
# MASTER must be that node's own address. With one that follows the failover, the node keeps refusing writes.
#
# The script takes 10 to 20 seconds. For a few seconds, requests for permits wait, and other programs that write to this
# Redis get NOREPLICAS. Behind a proxy, that can take over 10 seconds, so some requests fail.
#
# If it hangs in step 3, the Sentinels have abandoned the failover. Wait until every Sentinel names the original master
# again. Then stop the script, and run step 4 by hand, so that the master accepts writes.
set -eu
master() { redis-cli -e -u "$MASTER" "$@"; }

# 1. Make the master refuse writes. It never has 99 replicas.
setting=$(master CONFIG GET min-replicas-to-write | tail -n 1)
master CONFIG SET min-replicas-to-write 99

# 2. Wait until every replica has every write. PUBLISH sends them a marker, and WAIT waits until they have it.
synced=$(printf 'PUBLISH failover start\nWAIT %s 3000\n' "$REPLICAS" | master | tail -n 1)

# 3. Fail over, and wait until the Sentinels have made the old master a replica.
status=1
if [ "$synced" -ge "$REPLICAS" ] && redis-cli -e -u "$SENTINEL" SENTINEL FAILOVER "$NAME"; then
  until master ROLE | grep -q slave; do sleep 1; done
  status=0
fi

# 4. Restore the setting. The Sentinels have saved the 99 in the configuration file, if there is one.
master CONFIG SET min-replicas-to-write "$setting"
master CONFIG REWRITE || true
exit $status
