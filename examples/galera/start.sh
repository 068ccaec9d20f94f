#!/bin/sh
# Starts the agents in the directory $DIR and, the first time, the cluster. After stop.sh, bootstrap.yaml starts the cluster.
set -eu
. "$(dirname "$0")/../local/lib.sh"
start_manager

synced() { "$examples/probes/galera-probe" "--defaults-file=$1/my.cnf" | grep -q '"HEALTHY"'; }
if [ ! -e "$DIR/db-1/data/grastate.dat" ]; then
  option=--wsrep-new-cluster
  for node in "$DIR"/db-*; do
    "$service" start "$node/mariadb" "$option"
    until_true 180 synced "$node" || fail "$node does not join; see $node/mariadb.log"
    option=
  done
fi
each start agent
