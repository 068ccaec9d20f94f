#!/bin/sh
# Configures three Patroni members, their agents, and an etcd for Patroni in the directory $DIR.
set -eu
. "$(dirname "$0")/../local/lib.sh"
PORTS=${PORTS:-7401 7402 7403 7404 7405 7406 7407 7408}      # three for PostgreSQL, three for Patroni, two for etcd
AGENT_PORTS=${AGENT_PORTS:-7421 7422 7423}
POSTGRESQL_BIN=${POSTGRESQL_BIN:-$(printf '%s\n' /usr/lib/postgresql/*/bin | sort -V | tail -n 1)}
create_dir

dcs=127.0.0.1:$(word 7 "$PORTS") peer=http://127.0.0.1:$(word 8 "$PORTS")
mkdir "$DIR/dcs"
cat >"$DIR/dcs/etcd.service" <<UNIT
exec etcd --name dcs --data-dir '$DIR/dcs/data' --listen-client-urls http://$dcs --advertise-client-urls http://$dcs \\
  --listen-peer-urls $peer --initial-advertise-peer-urls $peer --initial-cluster dcs=$peer
UNIT

for number in 1 2 3; do
  node=$DIR/pg-$number address=127.0.0.1:$(word $number "$PORTS") api=127.0.0.1:$(word $((number + 3)) "$PORTS")
  mkdir "$node"
  [ "$(id -u)" != 0 ] || chown postgres "$node"
  echo "HOME='$node' exec $(as_user postgres) patroni '$node/patroni.yml'" >"$node/patroni.service"
  cat >"$node/patroni.yml" <<YAML
scope: orders
name: pg-$number
restapi: {listen: "$api", connect_address: "$api"}
etcd3: {hosts: "$dcs"}
watchdog: {mode: "off"}
bootstrap:
  dcs:
    ttl: 30
    loop_wait: 1
    retry_timeout: 14
    synchronous_mode: true
    postgresql:
      use_pg_rewind: true
      parameters: {shared_buffers: 16MB, wal_keep_size: 128MB, wal_retrieve_retry_interval: 500ms}
  initdb: [data-checksums, no-sync, {locale: C}]
postgresql:
  listen: $address
  connect_address: $address
  data_dir: "$node/data"
  bin_dir: "$POSTGRESQL_BIN"
  pgpass: "$node/pgpass"
  basebackup: [no-sync, {checkpoint: fast}]
  pg_hba: ["host all,replication all 127.0.0.1/32 trust"]
  authentication: {superuser: {username: postgres}, replication: {username: replicator}}
  parameters: {unix_socket_directories: ""}
YAML
  add_agent "$node" patroni "$(word $number "$AGENT_PORTS")" <<YAML
datastore:
  driver: patroni
  address: $api
  options: {postgresql: "$address"}
  allow: [restart]
actions:
  set-parameter: {command: ["$here/set-parameter", "http://$api"]}
  await-parameter: {command: ["$here/await-parameter", "$node/data"], effect: none}
  check-parameter: {command: ["$here/check-parameter", -h, 127.0.0.1, -p, "${address#*:}", -U, postgres], effect: none}
YAML
done
