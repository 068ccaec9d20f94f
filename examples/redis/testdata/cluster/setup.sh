#!/bin/sh
# Sets up the example's servers as members of a Redis Cluster that have not met yet. $BUS_PORTS are their cluster ports.
set -eu
here=$(cd "$(dirname "$0")" && pwd)
"$here/../../setup.sh"
number=0
for bus in $BUS_PORTS; do
  number=$((number + 1))
  server=$DIR/redis-$number
  sed -i '/^replicaof /d' "$server/redis.conf"
  printf '%s\n' 'cluster-enabled yes' "cluster-port $bus" >>"$server/redis.conf"
  sed -i 's|/failover-redis"|/testdata/cluster/failover"|' "$server/agent.yaml"
done
