#!/bin/sh
# Starts the agents in the directory $DIR. Only the first call also starts the servers. After stop.sh, run bootstrap.yaml for that.
set -eu
. "$(dirname "$0")/../local/lib.sh"
start_manager

synced() { mariadb "--defaults-file=$1/my.cnf" -e "SHOW STATUS LIKE 'wsrep_local_state_comment'" | grep -qw Synced; }
if [ ! -e "$DIR/db-1/data/grastate.dat" ]; then
  option=--wsrep-new-cluster
  for node in "$DIR"/db-*; do
    "$service" start "$node/mariadb" "$option"
    until_true 180 synced "$node" || fail "$node does not join; see $node/mariadb.log"
    option=
  done
fi
each start agent
