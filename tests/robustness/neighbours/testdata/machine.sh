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
    create role replicante login password 'pw' in role pg_read_all_stats, pg_read_all_settings"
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
