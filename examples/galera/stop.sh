#!/bin/sh
# Stops the agents and the servers in the directory $DIR.
set -eu
. "$(dirname "$0")/../local/lib.sh"
each stop agent
for node in "$DIR"/db-*; do
  "$service" stop "$node/mariadb" || "$service" kill "$node/mariadb"
done
"$service" stop "$DIR/manager"
