#!/bin/sh
# Configures three fake PostgreSQL servers and their agents in the directory $DIR. The agents have the actions of the guide.
set -eu
here=$(cd "$(dirname "$0")" && pwd)
ETCD=${ETCD:-http://127.0.0.1:7720}            # where the agents register: the etcd of the control plane
AGENT_PORTS=${AGENT_PORTS:-7711 7712 7713}
mkdir -p "${DIR:?set it to a directory to create, such as DIR=/tmp/practice}"
DIR=$(cd "$DIR" && pwd)
[ ! -e "$DIR/fake" ] || { echo "$DIR already has a cluster" >&2; exit 1; }

mkdir "$DIR/fake" "$DIR/backups"
for program in probe systemctl apt-get postgres psql pg_basebackup pg_verifybackup; do
  ln -s "$here/fake" "$DIR/fake/$program"
done
echo practice-password >"$DIR/app.pw"

number=0 role=PRIMARY
for port in $AGENT_PORTS; do
  number=$((number + 1))
  node=$DIR/pg-$number
  mkdir "$node"
  echo $role >"$node/role"
  echo 15.13 >"$node/installed"
  echo 15.13 0 >"$node/running"
  echo "port = 5432" >"$node/postgresql.conf"
  # Every action finds the fakes first on its PATH. The driver postgresql needs a real server, so a fake probe reports the facts.
  with="env, FAKE_NODE=$node, PATH=$DIR/fake:/usr/bin:/bin"
  cat >"$node/agent.yaml" <<YAML
node: {id: pg-$number, cluster: orders}
api: {listen: "127.0.0.1:$port"}
etcd: {endpoints: ["$ETCD"]}
data_dir: $node/agent
probe: {command: [$with, probe], interval: 1s}
secrets: {app: {file: $DIR/app.pw}}
datastore: {driver: service, primary: in_place, allow: [restart], replace: {restart: restart-service}}
actions:
  restart-service: {command: [$with, systemctl], effect: restart}
$(grep -h '^  .*command:' "$here"/actions/*.yaml | sort -u | sed -e 's|, user: postgres||' -e 's|\[/usr/[^,]*/bin/|[|; s|\[/usr/bin/|[|' \
    -e "s|/usr/local/sbin|$here|; s|/etc/postgresql/15/main|$node|; s|/var/backups/orders|$DIR/backups|; s|\[|[$with, |")
YAML
  role=SECONDARY
done
