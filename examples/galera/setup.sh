#!/bin/sh
# Configures three Galera nodes and their agents in the directory $DIR.
set -eu
. "$(dirname "$0")/../local/lib.sh"
PORTS=${PORTS:-7431 7432 7433 7434 7435 7436 7437 7438 7439 7440 7441 7442}      # three each for clients, replication, IST and SST
AGENT_PORTS=${AGENT_PORTS:-7424 7425 7426}
create_dir

address() { echo "127.0.0.1:$(word "$1" "$PORTS")"; }
user=$(id -un)
[ "$user" != root ] || user=mysql
mkdir "$DIR/backups"
for number in 1 2 3; do
  node=$DIR/db-$number
  install -d -o "$user" "$node" "$node/data" "$node/tmp"
  cat >"$node/my.cnf" <<CONF
[client]
user=root
socket=$node/sock

[mysqld]
datadir=$node/data
tmpdir=$node/tmp
socket=$node/sock
bind_address=127.0.0.1
port=$(word $number "$PORTS")
skip_name_resolve
binlog_format=ROW
innodb_autoinc_lock_mode=2
innodb_buffer_pool_size=32M
innodb_log_file_size=8M
innodb_use_native_aio=OFF
wsrep_on=ON
wsrep_provider=/usr/lib/galera/libgalera_smm.so
wsrep_cluster_name=shop
wsrep_cluster_address=gcomm://$(address 4),$(address 5),$(address 6)
wsrep_node_name=db-$number
wsrep_node_address=$(address $((number + 3)))
wsrep_node_incoming_address=$(address $number)
wsrep_sst_method=rsync
wsrep_sst_receive_address=$(address $((number + 9)))
# The timeouts are long because the nodes share their processors.
wsrep_provider_options="gmcast.listen_addr=tcp://$(address $((number + 3)));ist.recv_addr=$(address $((number + 6)));gcache.size=16M;gmcast.peer_timeout=PT15S;evs.suspect_timeout=PT30S;evs.inactive_timeout=PT1M"
CONF
  # Like Debian's unit, this service recovers the Galera position before it starts the server.
  cat >"$node/mariadb.service" <<UNIT
[ ! -e '$node/data/grastate.dat' ] || set -- "\$@" "--wsrep-start-position=\$('$here/position' '$node/my.cnf' '$node/data')"
exec $(as_user mysql) /usr/sbin/mariadbd '--defaults-file=$node/my.cnf' "\$@"
UNIT
  options=--defaults-file=$node/my.cnf
  add_agent "$node" galera "$(word $number "$AGENT_PORTS")" <<YAML
datastore:
  driver: mysql
  address: $(address $number)
  user: root
  allow: [restart]
  replace: {restart: restart-service}          # with systemd, write "unit: mariadb" instead
actions:
  restart-service: {command: ["$service", restart, "$node/mariadb"], effect: restart}
  start-mariadb: {command: ["$service", start, "$node/mariadb"]}
  is-active: {command: ["$service", is-active, "$node/mariadb"]}
  desync: {command: [mariadb, "$options", -e, "SET GLOBAL wsrep_desync = ON"]}
  resync: {command: [mariadb, "$options", -e, "SET GLOBAL wsrep_desync = OFF"]}
  dump: {command: ["$here/dump", "$node/my.cnf", "$DIR/backups"]}
  position: {command: ["$here/position", "$node/my.cnf", "$node/data"]}
  bootstrap: {command: ["$here/bootstrap", "$node/data", "$service", start, "$node/mariadb", --wsrep-new-cluster]}
YAML
done
mariadb-install-db "--defaults-file=$DIR/db-1/my.cnf" "--user=$user" --wsrep-on=OFF --auth-root-authentication-method=normal --skip-test-db >"$DIR/db-1/install.log" 2>&1 ||
  fail "$(cat "$DIR/db-1/install.log")"
