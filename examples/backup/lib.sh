# Shared by the backup scripts. $1 is the server's directory, which setup.sh created.
. "$(dirname "$0")/../local/lib.sh"

server=$1
backups=$(dirname "$server")/backups # must contain only the backups of this cluster
port=$(sed -n 's/^port = //p' "$server/postgresql.conf")
name=$(basename "$server")
# Debian puts only some PostgreSQL programs on PATH. Use the version that matches the data. $POSTGRESQL_BIN overrides the directory.
PATH=${POSTGRESQL_BIN:-/usr/lib/postgresql/$(cat "$server/data/PG_VERSION")/bin}:$PATH
export PGCONNECT_TIMEOUT=5 PGUSER=postgres PGDATABASE=postgres

# as_postgres runs a command as the owner of the data, because PostgreSQL refuses to run as root.
as_postgres() { if [ "$(id -u)" = 0 ]; then runuser -u postgres -- "$@"; else "$@"; fi; }

# sql runs a statement on this server.
sql() { psql -XAtq -h 127.0.0.1 -p "$port" -v ON_ERROR_STOP=1 -c "$1"; }
is() { [ "$(sql "SELECT $1" 2>/dev/null)" = t ]; }

# streams succeeds if this server is a replica that streams from a primary.
streams() { is "EXISTS (SELECT 1 FROM pg_stat_wal_receiver WHERE status = 'streaming')"; }
