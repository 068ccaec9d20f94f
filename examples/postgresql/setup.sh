#!/bin/sh
# Configures three PostgreSQL servers and their agents in the directory $DIR.
set -eu
ETCD=${ETCD:-http://127.0.0.1:7320}
PORTS=${PORTS:-7301 7302 7303}
AGENT_PORTS=${AGENT_PORTS:-7311 7312 7313}
. "$(dirname "$0")/../local/lib.sh"
create_dir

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
wal_log_hints = on                                   # for pg_rewind
wal_keep_size = 256MB                                # lets a replica catch up after downtime
wal_retrieve_retry_interval = 1s
CONF
  cat >"$server/pg_hba.conf" <<CONF
host all,replication postgres 127.0.0.1/32 trust
CONF
  echo "exec $(as_user postgres) '$(command -v postgres)' -D '$server/data' -c 'config_file=$server/postgresql.conf'" >"$server/postgresql.service"
  echo "psql -X -c 'SELECT 1' postgresql://postgres@$(address $number)/postgres" >"$server/postgresql.ready"
  echo INT >"$server/postgresql.signal" # fast shutdown
  add_agent "$server" "${CLUSTER:-postgresql}" "$(word $number "$AGENT_PORTS")" "{address: \"$(address $number)\"}" <<YAML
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
  stop-primary: {command: ["$here/stop-primary", "$server"], effect: stop}
  promote: {command: ["$here/promote", "$server"]}
  follow: {command: ["$here/follow", "$server"]}
  rejoin: {command: ["$here/rejoin", "$server"], effect: restart}
YAML
done
$(as_user postgres) initdb --pgdata "$DIR/pg-1/data" --username postgres --auth trust --no-sync >/dev/null
