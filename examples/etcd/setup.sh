#!/bin/sh
# Configures three etcd members and their agents in the directory $DIR.
set -eu
ETCD=${ETCD:-http://127.0.0.1:7220}            # the control plane's own etcd, where the agents register
CLIENT_PORTS=${CLIENT_PORTS:-7201 7202 7203}
PEER_PORTS=${PEER_PORTS:-7204 7205 7206}
AGENT_PORTS=${AGENT_PORTS:-7211 7212 7213}
. "$(dirname "$0")/../local/lib.sh"
create_dir

cluster=
for number in 1 2 3; do
  cluster=$cluster${cluster:+,}etcd-$number=http://127.0.0.1:$(word $number "$PEER_PORTS")
done
for number in 1 2 3; do
  server=$DIR/etcd-$number
  mkdir "$server"
  client=http://127.0.0.1:$(word $number "$CLIENT_PORTS")
  peer=http://127.0.0.1:$(word $number "$PEER_PORTS")
  cat >"$server/etcd.yaml" <<CONF
name: etcd-$number
data-dir: $server/data
listen-client-urls: $client
advertise-client-urls: $client
listen-peer-urls: $peer
initial-advertise-peer-urls: $peer
initial-cluster: $cluster
initial-cluster-state: new
logger: zap
enable-grpc-gateway: true                            # for HTTP clients; etcd 3.4 defaults to false if it has a config file
CONF
  echo "exec etcd --config-file '$server/etcd.yaml'" >"$server/etcd.service"
  add_agent "$server" etcd "$(word $number "$AGENT_PORTS")" "{client_url: \"$client\"}" <<YAML
datastore:
  driver: etcd
  address: ${client#http://}
  allow: [restart]
  replace: {restart: restart-service}          # with systemd, write "unit: etcd" instead
actions:
  restart-service: {command: ["$service", restart, "$server/etcd"], effect: restart}
  remove-member: {command: ["$here/remove-member", "$server"], effect: stop}
  join-cluster: {command: ["$here/join-cluster", "$server"]}
YAML
done
