#!/bin/sh
# Configures three Redis servers, a Sentinel beside each, and their agents in the directory $DIR.
set -eu
. "$(dirname "$0")/../local/lib.sh"
PORTS=${PORTS:-7451 7452 7453 7454 7455 7456}      # three of Redis, three of Sentinel
AGENT_PORTS=${AGENT_PORTS:-7427 7428 7429}
create_dir

for number in 1 2 3; do
  node=$DIR/redis-$number port=$(word $number "$PORTS") sentinel=$(word $((number + 3)) "$PORTS")
  mkdir "$node"
  cat >"$node/redis.conf" <<CONF
bind 127.0.0.1
port $port
dir "$node"
appendonly yes
min-replicas-to-write 1
repl-diskless-sync-delay 0
shutdown-on-sigterm force
CONF
  [ $number = 1 ] || echo "replicaof 127.0.0.1 $(word 1 "$PORTS")" >>"$node/redis.conf"
  cat >"$node/sentinel.conf" <<CONF
bind 127.0.0.1
port $sentinel
dir "$node"
sentinel monitor cache 127.0.0.1 $(word 1 "$PORTS") 2
CONF
  echo "exec redis-server '$node/redis.conf'" >"$node/redis.service"
  echo "exec redis-server '$node/sentinel.conf' --sentinel" >"$node/sentinel.service"
  add_agent "$node" sentinel "$(word $number "$AGENT_PORTS")" <<YAML
actions:
  restart-redis: {command: ["$service", restart, "$node/redis"], effect: restart}
  restart-sentinel: {command: ["$service", restart, "$node/sentinel"], effect: restart}
  pause-writes: {command: [redis-cli, -p, "$port", CLIENT, PAUSE, "180000", WRITE]}
  resume-writes: {command: [redis-cli, -p, "$port", CLIENT, UNPAUSE]}
  failover: {command: [redis-cli, -p, "$sentinel", SENTINEL, FAILOVER, cache]}
  follow: {command: ["$here/follow", -p, "$port"]}
probe: {command: [env, REDIS_PORT=$port, SENTINEL_PORT=$sentinel, SENTINEL_NAME=cache, "$examples/probes/sentinel-probe"], interval: 3s, timeout: 15s}
YAML
done
