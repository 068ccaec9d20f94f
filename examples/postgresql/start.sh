#!/bin/sh
# Starts the servers and agents that setup.sh configured in the directory $DIR. Running services are not restarted.
set -eu
. "$(dirname "$0")/../local/lib.sh"
start_manager
primary=127.0.0.1:$(sed -n 's/^port = //p' "$DIR/pg-1/postgresql.conf")
for server in "$DIR"/pg-*; do
  if [ ! -e "$server/data" ]; then # make it a replica of pg-1
    REPLICANTE_ARG_PRIMARY=$primary "$here/rejoin" "$server" >"$server/rejoin.log" 2>&1 || fail "$(cat "$server/rejoin.log")"
  fi
  "$service" start "$server/postgresql"
done
each start agent
