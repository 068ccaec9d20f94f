#!/bin/sh
# Creates in the directory $DIR one directory for each of four redis servers, a primary and three replicas, with the
# configuration of the server and of its agent. Directories that exist are not changed.
set -eu
here=$(cd "$(dirname "$0")" && pwd)
DIR=${DIR:?set it to a directory to create, such as DIR=/tmp/config-demo}
ETCD=${ETCD:-http://127.0.0.1:7620}            # where the agents register: the etcd of the control plane
PORTS=${PORTS:-7601 7602 7603 7604}            # the first one is that of the primary
AGENT_PORTS=${AGENT_PORTS:-7611 7612 7613 7614}

word() { echo "$2" | cut -d ' ' -f "$1"; }
mkdir -p "$DIR"
DIR=$(cd "$DIR" && pwd)
for number in 1 2 3 4; do
  server=$DIR/redis-$number
  port=$(word $number "$PORTS")
  [ ! -e "$server" ] || continue
  mkdir "$server"
  mkfifo "$server/requests"
  cat >"$server/redis.conf" <<CONF
bind 127.0.0.1
port $port
dir "$server"
save 3600 1
save 300 100
repl-diskless-sync-delay 0
CONF
  [ "$number" = 1 ] || echo "replicaof 127.0.0.1 $(word 1 "$PORTS")" >>"$server/redis.conf"
  cat >"$server/agent.yaml" <<YAML
node: {id: redis-$number, cluster: config}
api: {listen: "127.0.0.1:$(word $number "$AGENT_PORTS")"}
etcd: {endpoints: ["$ETCD"]}
data_dir: "$server/agent"
actions:
  apply-config: {command: ["$here/apply-config", "$server"], effect: restart}
  check-writes: {command: ["$here/check-writes", "$server"]}
  restore-config: {command: ["$here/restore-config", "$server"], effect: restart}
probe: {command: [env, "REDIS_PORT=$port", "$here/../probes/redis-probe"], interval: 2s}
YAML
done
