#!/bin/sh
# Configures the cluster of ../postgresql in the directory $DIR, and adds a backup directory and the backup actions.
set -eu
here=$(cd "$(dirname "$0")" && pwd)
export ETCD="${ETCD:-http://127.0.0.1:7520}" PORTS="${PORTS:-7501 7502 7503}" AGENT_PORTS="${AGENT_PORTS:-7511 7512 7513}"
CLUSTER=backup "$here/../postgresql/setup.sh"

DIR=$(cd "$DIR" && pwd)
mkdir "$DIR/backups"
[ "$(id -u)" != 0 ] || chown postgres "$DIR/backups"
for server in "$DIR"/pg-*; do
  # "actions" is the last section of the file.
  cat >>"$server/agent.yaml" <<YAML
  backup-postgresql: {command: ["$here/backup-postgresql", "$server"]}
  remove-old-backups: {command: ["$here/remove-old-backups", "$server"]}
YAML
done
