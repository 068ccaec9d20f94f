#!/bin/sh
# Starts the servers and agents that setup.sh configured in the directory $DIR. Running services are not restarted.
set -eu
. "$(dirname "$0")/../local/lib.sh"
start_manager
PATH=${POSTGRESQL_BIN:-/usr/lib/postgresql/$(cat "$DIR/pg-1/data/PG_VERSION")/bin}:$PATH
primary="host=127.0.0.1 port=$(sed -n 's/^port = //p' "$DIR/pg-1/postgresql.conf") user=postgres"
for server in "$DIR"/pg-*; do
  if [ ! -e "$server/data" ]; then # make it a replica of pg-1
    $(as_user postgres) pg_basebackup --dbname "$primary application_name=$(basename "$server")" --pgdata "$server/data" \
      --write-recovery-conf --checkpoint fast
  fi
  "$service" start "$server/postgresql"
done
each start agent
