#!/bin/sh
# Configures a Redis primary, three replicas and their agents in the directory $DIR.
set -eu
ETCD=${ETCD:-http://127.0.0.1:7620}
PORTS=${PORTS:-7601 7602 7603 7604}            # the primary's port comes first
AGENT_PORTS=${AGENT_PORTS:-7611 7612 7613 7614}
. "$(dirname "$0")/../local/lib.sh"
create_dir

for number in 1 2 3 4; do
  server=$DIR/redis-$number port=$(word $number "$PORTS")
  add_redis "$server" "$port" "$(word 1 "$PORTS")"
  add_agent "$server" config "$(word $number "$AGENT_PORTS")" <<YAML
datastore:
  driver: redis
  address: 127.0.0.1:$port
  primary: in_place
  allow: [restart]
  replace: {restart: restart-service}          # with systemd, write "unit: redis-server" instead
actions:
  restart-service: {command: ["$service", restart, "$server/redis"], effect: restart}
  apply-config: {command: ["$here/apply-config", "$server"]}
  check-writes: {command: ["$here/check-writes", "$server"]}
  restore-config: {command: ["$here/restore-config", "$server"]}
YAML
done
