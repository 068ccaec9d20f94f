#!/bin/bash
# Starts PostgreSQL as its own user. If $PGDATA is empty, it first creates a database from POSTGRES_USER, POSTGRES_PASSWORD and POSTGRES_DB.
set -e
[[ $1 != -* ]] || set -- postgres "$@"
[[ $1 == postgres ]] || exec "$@"
mkdir -p "$PGDATA"
chmod 700 "$PGDATA" || true
if ((EUID == 0)); then
  find "$PGDATA" /run/postgresql ! -user postgres -exec chown postgres {} +
  exec setpriv --reuid postgres --regid postgres --clear-groups "$0" "$@"
fi
if [[ ! -s $PGDATA/PG_VERSION ]]; then
  user=${POSTGRES_USER:-postgres} method=${POSTGRES_HOST_AUTH_METHOD:-scram-sha-256}
  [[ -z $POSTGRES_PASSWORD_FILE ]] || POSTGRES_PASSWORD=$(<"$POSTGRES_PASSWORD_FILE")
  [[ $POSTGRES_PASSWORD || $method == trust ]] || { echo 'A new database needs POSTGRES_PASSWORD.' >&2 && exit 1; }
  initdb --no-sync --username "$user" --pwfile <(echo "${POSTGRES_PASSWORD:-unused}")
  echo "host all all all $method" >>"$PGDATA/pg_hba.conf"
  echo "unix_socket_directories = '/var/run/postgresql, /tmp'" >>"$PGDATA/postgresql.conf"
  [[ ${POSTGRES_DB:-$user} == postgres ]] || postgres --single postgres <<<"CREATE DATABASE \"${POSTGRES_DB:-$user}\""
fi
exec "$@"
