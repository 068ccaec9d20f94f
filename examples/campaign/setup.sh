#!/bin/sh
# Configures a primary, a replica and their agents for each cluster of clusters.yaml, in the directory $DIR.
set -eu
ETCD=${ETCD:-http://127.0.0.1:7920}
REDIS_PORTS=${REDIS_PORTS:-$(seq -s ' ' 7921 7940)}  # two for each cluster, the primary's port first
AGENT_PORTS=${AGENT_PORTS:-$(seq -s ' ' 7941 7960)}
. "$(dirname "$0")/../local/lib.sh"
command -v redis-server >/dev/null || fail "redis-server is missing: see README.md"
create_dir

number=0
sed -n 's/^metadata: {name: \([^,]*\),.*/\1/p' "$here/clusters.yaml" | while read -r cluster; do
  primary=$(word $((number + 1)) "$REDIS_PORTS") replica=$(word $((number + 2)) "$REDIS_PORTS")
  for server in "$DIR/$cluster-1" "$DIR/$cluster-2"; do
    number=$((number + 1))
    port=$(word "$number" "$REDIS_PORTS")
    peer=$((port == primary ? replica : primary))
    add_redis "$server" "$port" "$primary"
    add_agent "$server" "$cluster" "$(word "$number" "$AGENT_PORTS")" <<YAML
datastore:
  driver: redis
  address: 127.0.0.1:$port
  allow: [restart]
  replace:
    restart: restart-service                   # with systemd, write "unit: redis-server" instead
    hand_over: failover-redis                  # not needed with Sentinel or Redis Cluster
actions:
  restart-service: {command: ["$service", restart, "$server/redis"], effect: restart}
  failover-redis: {command: [env, "REPLICANTE_ARG_PEERS=127.0.0.1:$peer", "$examples/redis/failover-redis", "$server"]}
YAML
  done
done
