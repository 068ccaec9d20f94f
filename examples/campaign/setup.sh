#!/bin/sh
# Configures a primary, a replica and their agents for each cluster of clusters.yaml, in the directory $DIR. Servers that exist are not changed.
set -eu
here=$(cd "$(dirname "$0")" && pwd)
DIR=${DIR:?set it to a directory to create, such as DIR=/tmp/campaign-demo}
ETCD=${ETCD:-http://127.0.0.1:7920}                  # where the agents register
REDIS_PORTS=${REDIS_PORTS:-$(seq -s ' ' 7921 7940)}  # two for each cluster; the first is that of its primary
AGENT_PORTS=${AGENT_PORTS:-$(seq -s ' ' 7941 7960)}

program=$(command -v redis-server) || { echo "redis-server is missing: see README.md" >&2; exit 1; }
version=$("$program" --version | sed 's/.* v=\([0-9.]*\).*/\1/')
mkdir -p "$DIR/releases/$version"
DIR=$(cd "$DIR" && pwd)
ln -sf "$program" "$DIR/releases/$version/redis-server"

word() { echo "$2" | cut -d ' ' -f "$1"; }
number=0
sed -n 's/^metadata: {name: \([^,]*\),.*/\1/p' "$here/clusters.yaml" | while read -r cluster; do
  primary=$(word $((number + 1)) "$REDIS_PORTS")
  for node in "$cluster-1" "$cluster-2"; do
    number=$((number + 1))
    port=$(word "$number" "$REDIS_PORTS") server=$DIR/redis-$node
    [ ! -e "$server" ] || continue
    mkdir -p "$server/bin"
    ln -s "$program" "$server/bin/redis-server"
    mkfifo "$server/requests"
    cat >"$server/redis.conf" <<CONF
bind 127.0.0.1
port $port
dir "$server"
logfile "$server/redis.log"
pidfile "$server/redis.pid"
save 3600 1
save 300 100
repl-diskless-sync-delay 0
CONF
    [ "$port" = "$primary" ] || echo "replicaof 127.0.0.1 $primary" >>"$server/redis.conf"
    cat >"$server/agent.yaml" <<YAML
node: {id: $node, cluster: $cluster}
api: {listen: "127.0.0.1:$(word "$number" "$AGENT_PORTS")"}
etcd: {endpoints: ["$ETCD"]}
data_dir: "$server/agent"
actions:
  install-redis: {command: ["$here/install-redis", "$server", "$DIR/releases"], effect: none}
  restart-redis: {command: ["$here/../redis/restart-redis", "$server"], effect: restart}
  failover-redis: {command: ["$here/../redis/failover-redis", "$server"]}
probe: {command: [env, "REDIS_PORT=$port", "$here/../probes/redis-probe"], interval: 5s}
YAML
  done
done
echo "The servers have Redis $version."
