#!/bin/sh
# Configures three PostgreSQL servers, their agents and a directory for backups in the directory $DIR.
set -eu
ETCD=${ETCD:-http://127.0.0.1:7520}
PORTS=${PORTS:-7501 7502 7503}
AGENT_PORTS=${AGENT_PORTS:-7511 7512 7513}
. "$(dirname "$0")/../local/lib.sh"
create_dir
mkdir "$DIR/backups"
[ "$(id -u)" != 0 ] || chown postgres "$DIR/backups"

bin=${POSTGRESQL_BIN:-$(printf '%s\n' /usr/lib/postgresql/*/bin | sort -V | tail -n 1)}
PATH=$bin:$PATH
address() { echo "127.0.0.1:$(word "$1" "$PORTS")"; }
for number in 1 2 3; do
  server=$DIR/pg-$number
  mkdir "$server"
  [ "$(id -u)" != 0 ] || chown postgres "$server"
  cat >"$server/postgresql.conf" <<CONF
data_directory = '$server/data'
hba_file = '$server/pg_hba.conf'
listen_addresses = '127.0.0.1'
port = $(word $number "$PORTS")
unix_socket_directories = ''
shared_buffers = 16MB
wal_keep_size = 256MB                                # lets a replica catch up after downtime
wal_retrieve_retry_interval = 1s
CONF
  cat >"$server/pg_hba.conf" <<CONF
host all,replication postgres 127.0.0.1/32 trust
CONF
  echo "exec $(as_user postgres) '$(command -v postgres)' -D '$server/data' -c 'config_file=$server/postgresql.conf'" >"$server/postgresql.service"
  echo "psql -X -c 'SELECT 1' postgresql://postgres@$(address $number)/postgres" >"$server/postgresql.ready"
  echo INT >"$server/postgresql.signal" # fast shutdown
  add_agent "$server" backup "$(word $number "$AGENT_PORTS")" <<YAML
datastore:
  driver: postgresql
  address: $(address $number)
  user: postgres
  options: {peers: "$(address 1) $(address 2) $(address 3)"}
  primary: in_place
  allow: [restart]
  replace: {restart: restart-service}          # with systemd, write "unit: postgresql@15-main" instead
actions:
  restart-service: {command: ["$service", restart, "$server/postgresql"], effect: restart}
  backup-postgresql: {command: ["$here/backup-postgresql", "$server"]}
  remove-old-backups: {command: ["$here/remove-old-backups", "$server"]}
YAML
done
$(as_user postgres) initdb --pgdata "$DIR/pg-1/data" --username postgres --auth trust --no-sync >/dev/null
