#!/bin/sh
# Configures the cluster of examples/patroni, but gives its agents the packaged probe and scripts instead of the driver.
# upgrade.yaml pauses Patroni, and the driver objects to every stop while Patroni is paused.
set -eu
here=$(cd "$(dirname "$0")" && pwd)
examples=$here/../../../../examples
"$examples/patroni/setup.sh"

for number in 1 2 3; do
  node=$DIR/pg-$number api=http://127.0.0.1:$(echo "$PORTS" | cut -d ' ' -f $((number + 3)))
  sed -i '/^datastore:/,$d' "$node/agent.yaml"
  cat >>"$node/agent.yaml" <<YAML
actions:
  restart-postgresql: {command: [patronictl, -c, "$node/patroni.yml", restart, orders, pg-$number, --force], effect: restart}
  switchover: {command: ["$here/switchover", "$node/patroni.yml", pg-$number]}
  install-postgresql: {command: ["$here/install-postgresql", "$node"], effect: none}
  pause-failover: {command: [curl, -fsS, -o, /dev/null, -X, PATCH, -d, '{"pause": true}', "$api/config"]}
  resume-failover: {command: [curl, -fsS, -o, /dev/null, -X, PATCH, -d, '{"pause": null}', "$api/config"]}
probe: {command: [env, "PATRONI_URL=$api", "PGDATA=$node/data", "$examples/probes/patroni-probe"], interval: 3s, timeout: 20s}
YAML
done
