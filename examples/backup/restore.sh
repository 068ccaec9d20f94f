#!/bin/sh
# restore.sh BACKUP PORT DIRECTORY copies a backup to DIRECTORY, which must not exist, and starts a standalone server on PORT.
# To stop it: pg_ctl stop --pgdata DIRECTORY.
set -eu
backup=$1 port=$2 data=$3
PATH=${POSTGRESQL_BIN:-/usr/lib/postgresql/$(cat "$backup/PG_VERSION")/bin}:$PATH # where Debian has the programs of that version
as_postgres() { if [ "$(id -u)" = 0 ]; then runuser -u postgres -- "$@"; else "$@"; fi; }

mkdir -m 700 "$data"
[ "$(id -u)" != 0 ] || chown postgres "$data"
as_postgres cp -a "$backup/." "$data"
as_postgres rm -f "$data/standby.signal"
as_postgres pg_ctl start --wait --silent --pgdata "$data" --log "$data/server.log" \
  --options "-p $port -c listen_addresses=127.0.0.1 -c unix_socket_directories= -c shared_buffers=16MB"
