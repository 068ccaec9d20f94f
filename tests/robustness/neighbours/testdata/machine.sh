#!/bin/bash
# Adds the commands for packaged servers to those of tests/robustness/containers/testdata/server.sh.
# shellcheck disable=SC1091 # the test copies that file
. "$SHARED/server.sh"

# set_up installs the product, a repository, and a unit that records each shutdown.
set_up() {
  install_product
  mkdir /srv/repository
  touch /srv/repository/Packages
  echo 'deb [trusted=yes] file:/srv/repository ./' >/etc/apt/sources.list.d/lab.list
  printf '#!/bin/sh\ndate -u +%%FT%%T.%%NZ >/var/disturbed\n' | install /dev/stdin /usr/local/bin/disturb
  echo 'DPkg::Pre-Invoke {"/usr/local/bin/disturb";};' >/etc/apt/apt.conf.d/60lab
  printf '%s\n' '[Service]' RemainAfterExit=yes ExecStop=/usr/local/bin/disturb '[Install]' WantedBy=multi-user.target >/etc/systemd/system/disturb.service
  systemctl -q enable --now disturb
}

# publish COMMANDS runs functions of publish.sh.
publish() { bash -c ". $SHARED/publish.sh; $1" && apt-get -qq update; }

# rebuild PACKAGE... publishes installed packages again, with a higher revision.
rebuild() {
  for name; do
    old=$(installed "$name")
    publish "again $name $old $old.1"
  done
}

installed() { dpkg-query -W -f '${Version}\n' "$@"; }
pids() { for unit; do systemctl show -p MainPID --value "$unit"; done; }

# start_redis PORT [LINE...] starts redis-server on port 6379, and an instance of redis-server@ on any other.
start_redis() {
  local file=/etc/redis/redis-$1.conf unit=redis-server@$1
  [[ $1 != 6379 ]] || file=/etc/redis/redis.conf unit=redis-server
  install -d -o redis -g redis "/var/lib/redis/$1"
  printf '%s\n' "port $1" "dir /var/lib/redis/$1" 'protected-mode no' 'appendonly yes' 'repl-diskless-sync-delay 0' "${@:2}" |
    install -o redis -g redis -m 640 /dev/stdin "$file"
  systemctl -q enable --now "$unit"
}

# start_postgres NAME PORT [PRIMARY] starts a cluster of Debian's PostgreSQL. With a primary's address, it is a replica.
start_postgres() {
  [[ ! -e /etc/postgresql/15/main ]] || pg_dropcluster 15 main
  pg_createcluster 15 "$1" -p "$2" -o 'listen_addresses=*' -- --no-sync >/dev/null
  printf 'host %s all 10.77.0.0/16 trust\n' all replication >>"/etc/postgresql/15/$1/pg_hba.conf"
  if [[ ${3:-} ]]; then
    rm -r "/var/lib/postgresql/15/$1"
    runuser -u postgres -- pg_basebackup -h "$3" -p "$2" -D "/var/lib/postgresql/15/$1" -R -c fast --no-sync
  fi
  systemctl -q enable postgresql
  systemctl start postgresql "postgresql@15-$1"
  echo pw >/root/pw
  [[ ${3:-} ]] || psql -h "$ADDRESS" -p "$2" -U postgres -qc "create table numbers (n int);
    create role replicante login password 'pw' in role pg_read_all_stats, pg_read_all_settings; create role replicator login replication"
}

# create_shop PRIVILEGES creates the table and the users. The privileges are the driver's.
create_shop() {
  mariadb -e "create database shop; create table shop.numbers (n int primary key);
    create user shop identified by 'pw', replicator identified by 'pw', replicante identified by 'pw';
    grant select, insert on shop.* to shop; grant replication slave on *.* to replicator; grant $1 on *.* to replicante"
}

# start_mariadb [PRIMARY] starts Debian's MariaDB. With a primary's address, it is a replica.
start_mariadb() {
  printf '%s\n' '[mysqld]' bind-address=0.0.0.0 skip_name_resolve "server_id=${ADDRESS##*.}" log_bin=log relay_log=relay log_slave_updates gtid_strict_mode \
    sync_binlog=1 read_only >/etc/mysql/mariadb.conf.d/60-lab.cnf
  [[ ${1:-} ]] || printf '%s\n' '[mysqld]' read_only=OFF >/etc/mysql/mariadb.conf.d/99-primary.cnf
  systemctl -q enable --now mariadb
  echo pw >/root/pw
  if [[ ${1:-} ]]; then
    mariadb -e "change master to master_host='$1', master_user='replicator', master_password='pw', master_use_gtid=slave_pos; start slave"
    within 60 mariadb -e 'show grants for replicante' && sleep 1
  else
    create_shop 'binlog monitor, slave monitor, replication master admin, replication slave admin, read_only admin'
  fi
}

# package_mysql DIRECTORY installs the MySQL of a directory as a package, which restarts its server in an upgrade as Debian's packages do.
package_mysql() {
  local version
  version=$("$1/bin/mysqld" --version | grep -oE '[0-9]+\.[0-9]+\.[0-9]+' | head -1)
  publish "before_build() { install -D $1/bin/mysqld /root/package/opt/mysql/bin/mysqld; }; own mysql-server $version-1 'systemctl try-restart mysql-server || true'"
  apt-get install -y -qq mysql-server >/dev/null
  ln -s "$1/lib" "$1/share" /opt/mysql
}

# start_mysql [PRIMARY] works like start_mariadb.
start_mysql() {
  local server='/opt/mysql/bin/mysqld --defaults-file=/etc/mysql-server.cnf'
  printf '%s\n' '[mysqld]' datadir=/var/lib/mysql-server socket=/run/mysqld/mysqld.sock skip_name_resolve "server_id=${ADDRESS##*.}" gtid_mode=ON \
    enforce_gtid_consistency relay_log=relay mysqlx=OFF innodb_redo_log_capacity=8M >/etc/mysql-server.cnf
  printf '%s\n' '[Service]' User=mysql RuntimeDirectory=mysqld "ExecStart=$server" '[Install]' WantedBy=multi-user.target >/etc/systemd/system/mysql-server.service
  $server --initialize-insecure --user=mysql
  systemctl -q enable --now mysql-server
  within 60 mariadb -e 'select 1'
  echo pw >/root/pw
  if [[ ${1:-} ]]; then
    mariadb -e "set persist super_read_only = on; change replication source to source_host='$1', source_user='replicator', source_password='pw',
      source_auto_position=1, source_ssl=1; start replica"
    within 60 mariadb -e 'show grants for replicante' && sleep 1
  else
    create_shop 'replication client, replication slave, replication_slave_admin, system_variables_admin'
    mariadb -e 'grant select on performance_schema.* to replicante'
  fi
}

# start_kafka ROLE ID PORT VOTERS starts a broker or a controller as a service. $JAVA is the command line that runs Kafka's classes.
start_kafka() {
  local listener=PLAINTEXT file=/etc/kafka-$1.properties
  [[ $1 == broker ]] || listener=CONTROLLER
  printf '%s\n' "process.roles=$1" "node.id=$2" "listeners=$listener://$ADDRESS:$3" "controller.quorum.voters=$4" "log.dirs=/var/lib/kafka-$1" \
    controller.listener.names=CONTROLLER listener.security.protocol.map=CONTROLLER:PLAINTEXT,PLAINTEXT:PLAINTEXT log.cleaner.dedupe.buffer.size=2097152 \
    num.partitions=3 default.replication.factor=3 min.insync.replicas=2 controller.quorum.{fetch.timeout.ms=8000,election.timeout.ms=4000} >"$file"
  (set -f && $JAVA kafka.tools.StorageTool format --cluster-id q1Sh-9_ISia_zwGINzRvyQ --config "$file")
  printf '%s\n' '[Service]' "ExecStart=$JAVA kafka.Kafka $file" SuccessExitStatus=143 '[Install]' WantedBy=multi-user.target >"/etc/systemd/system/kafka-$1.service"
  systemctl -q enable --now "kafka-$1"
}
