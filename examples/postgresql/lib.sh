# Shared by the scripts that act on one PostgreSQL server. $1 is the server's directory, which setup.sh created.
. "$(dirname "$0")/../local/lib.sh"

server=$1
conf=$server/postgresql.conf
data=$server/data
port=$(sed -n 's/^port = //p' "$conf")
name=$(basename "$server")
# Debian puts only some PostgreSQL programs on PATH. Use the version that matches the data, or the newest version if there is no
# data yet. $POSTGRESQL_BIN overrides the directory.
version=$(cat "$data/PG_VERSION" 2>/dev/null || ls -v /usr/lib/postgresql 2>/dev/null | tail -n 1)
PATH=${POSTGRESQL_BIN:-/usr/lib/postgresql/$version/bin}:$PATH
export PGCONNECT_TIMEOUT=5 PGUSER=postgres PGDATABASE=postgres

# as_postgres runs a command as the owner of the data, because PostgreSQL refuses to run as root.
as_postgres() { if [ "$(id -u)" = 0 ]; then runuser -u postgres -- "$@"; else "$@"; fi; }

# sql runs a statement on this server.
sql() { psql -XAtq -h 127.0.0.1 -p "$port" -v ON_ERROR_STOP=1 -c "$1"; }
is() { [ "$(sql "SELECT $1" 2>/dev/null)" = t ]; }

# control FIELD prints a field of pg_controldata, which also works while the server is stopped.
control() { LC_ALL=C as_postgres pg_controldata --pgdata "$data" | sed -n "s/^$1: *//p"; }

running() { as_postgres pg_ctl status --pgdata "$data" >/dev/null 2>&1; }

# streams succeeds if this server is a replica that streams from a primary.
streams() { is "EXISTS (SELECT 1 FROM pg_stat_wal_receiver WHERE status = 'streaming')"; }

# In production, use "systemctl stop postgresql@15-main" and "systemctl start postgresql@15-main".
# The stop must be a fast shutdown, in which a primary first sends all its WAL to the connected replicas.
stop_server() { "$service" stop "$server/postgresql"; }
start_server() { "$service" start "$server/postgresql"; }

# conninfo HOST PORT prints the primary_conninfo for replicating from HOST:PORT. Write it to postgresql.auto.conf, as
# "pg_basebackup -R" does, because that file overrides all other config files.
conninfo() { echo "host=$1 port=$2 user=postgres application_name=$name"; }
