#!/bin/bash
# Defines the commands that run a whole set in one Compose project. Its members know each other only by the names of their services, and
# publish no port. The service NAME has its files in $home/NAME, which it sees as /conf. Load server.sh first.
# shellcheck disable=SC2153,SC2154,SC2016 # server.sh sets the variables; eval expands the quoted ones

# member NAME IMAGE DATA COMMAND [KEYS] adds a service, whose config file is the standard input.
member() {
  mkdir -p "$home/$1" "$home/data/$1"
  cat >"$home/$1/server.conf"
  cp "$home"/tls.{key,crt} "$home/$1"
  chown -R 999:999 "$home/$1" "$home/data/$1"
  echo "  $1: {image: '$2', command: '$4', volumes: ['./$1:/conf:${MODE:-rw}', './data/$1:$3'], restart: always, stop_grace_period: 10m, ${5:-}}" >>"$home/compose.yaml"
}

new_project() {
  mkdir -p "$home"
  echo services: >"$home/compose.yaml"
  openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -subj /CN=shop -addext subjectAltName=DNS:a,DNS:b,DNS:c \
    -keyout "$home/tls.key" -out "$home/tls.crt" 2>/dev/null
}

inside() { docker exec -i "$NAME-$1-1" "${@:2}"; }
says() { [[ $(inside "$2" "${@:3}" 2>&1) == *$1* ]]; }

# agent_of NAME PORT JOIN_COMMAND makes a member a node.
agent_of() {
  env "${@:3}" --node "$1" --dir "$home/agents/$1" --address "$NAME-$1-1:$2" --allow restart
  systemd-run -q --collect -u "agent-$NAME-$1" repliagent --config "$home/agents/$1/repliagent.yaml"
}

etcd_image() {
  # shellcheck disable=SC2046 # these are several files
  tar -chP /usr/bin/etcd $(ldd /usr/bin/etcd | grep -o '/[^ ]*') | docker import - etcd:3.4 >/dev/null
}

etcd_set() {
  new_project && etcd_image
  for name in a b c; do
    member "$name" etcd:3.4 /data '/usr/bin/etcd --config-file /conf/server.conf' <<END
name: $name
data-dir: /data
listen-client-urls: http://0.0.0.0:2379
advertise-client-urls: http://$name:2379
listen-peer-urls: https://0.0.0.0:2380
initial-advertise-peer-urls: https://$name:2380
initial-cluster: a=https://a:2380,b=https://b:2380,c=https://c:2380
peer-transport-security:
  cert-file: /conf/tls.crt
  key-file: /conf/tls.key
  trusted-ca-file: /conf/tls.crt
END
  done
  compose up -d
  for name in a b c; do within 60 eval 'docker logs "$NAME-$name-1" 2>&1 | grep -q "ready to serve"'; done
}

# patroni_set needs $SHARED/patroni.tar, a root file system with Patroni. One member announces its name, and the other its IP address.
patroni_set() {
  new_project && etcd_image
  docker import "$SHARED/patroni.tar" patroni:3 >/dev/null
  printf '%s\n' root:x:0:0::/root:/bin/sh postgres:x:999:999::/tmp:/bin/sh >"$home/passwd"
  member store etcd:3.4 /data '/usr/bin/etcd --data-dir /data --enable-v2 --listen-client-urls http://0.0.0.0:2379 --advertise-client-urls http://store:2379' </dev/null
  for name in a b; do
    member "$name" patroni:3 /data '/usr/bin/patroni /conf/patroni.yml' "user: '999:999', tmpfs: /tmp, configs: [{source: passwd, target: /etc/passwd}],
      networks: {default: {ipv4_address: 10.99.0.$((16#$name))}}" </dev/null
    host=${name/b/10.99.0.11}
    cat >"$home/$name/patroni.yml" <<END
scope: shop
name: $name
restapi: {listen: '0.0.0.0:8008', connect_address: '$host:8008'}
etcd: {host: 'store:2379'}
bootstrap: {dcs: {loop_wait: 2}, initdb: [no-sync]}
postgresql:
  listen: 0.0.0.0:5432
  connect_address: $host:5432
  data_dir: /data/pg
  bin_dir: /usr/lib/postgresql/15/bin
  custom_conf: /conf/server.conf
  pg_hba: [local all all peer, host all all all md5, host replication all all md5]
  parameters: {ssl: 'on', ssl_cert_file: /conf/tls.crt, ssl_key_file: /conf/tls.key, unix_socket_directories: /tmp}
  authentication: {superuser: {username: postgres, password: secret}, replication: {username: copy, password: secret}}
END
  done
  printf '%s\n' 'configs: {passwd: {file: passwd}}' 'networks: {default: {ipam: {config: [subnet: 10.99.0.0/24]}}}' >>"$home/compose.yaml"
  compose up -d store a
  within 60 curl -fso /dev/null 10.99.0.10:8008/primary
  compose up -d
  within 60 curl -fso /dev/null 10.99.0.11:8008/replica
}

postgres_set() {
  new_project
  for name in a b; do
    printf '%s\n' "listen_addresses = '*'" 'ssl = on' "ssl_cert_file = '/conf/tls.crt'" "ssl_key_file = '/conf/tls.key'" |
      member "$name" "$registry/postgres:15" /var/lib/postgresql/data '-c config_file=/conf/server.conf' 'environment: [POSTGRES_PASSWORD=secret]'
  done
  compose up -d a
  within 60 says accepting a pg_isready
  compose stop a
  echo 'host replication all all scram-sha-256' >>"$home/data/a/pg_hba.conf"
  cp -a "$home/data/a/." "$home/data/b"
  touch "$home/data/b/standby.signal"
  echo "primary_conninfo = 'host=a user=postgres password=secret'" >>"$home/b/server.conf"
  compose up -d
  within 60 says streaming a psql -U postgres -c 'select state from pg_stat_replication'
}

mariadb_set() {
  new_project
  for name in a b; do
    printf '%s\n' '[mariadbd]' '!include /etc/mysql/my.cnf' "server_id = $((16#$name))" log_bin=binlog relay_log=relay log_slave_updates ssl_cert=/conf/tls.crt ssl_key=/conf/tls.key |
      member "$name" "$registry/mariadb:10.11" /var/lib/mysql --defaults-file=/conf/server.conf 'environment: [MARIADB_ROOT_PASSWORD=secret]'
  done
  echo read_only >>"$home/b/server.conf"
  compose up -d
  for name in a b; do within 60 says alive "$name" mariadb-admin -psecret ping; done
  inside b mariadb -psecret -e "change master to master_host='a', master_user='root', master_password='secret', master_use_gtid=slave_pos, master_connect_retry=1; start slave"
  within 60 says 'Slave_IO_Running: Yes' b mariadb -psecret -e 'show slave status\G'
}

mongo_set() {
  new_project
  for name in a b c; do
    printf '%s\n' 'replication: {replSetName: rs, oplogSizeMB: 64}' 'storage: {wiredTiger: {engineConfig: {cacheSizeGB: 0.25}}}' \
      'net: {tls: {mode: allowTLS, certificateKeyFile: /conf/tls.key}}' |
      member "$name" "$registry/mongo:6.0" /data/db '--config /conf/server.conf'
    cat "$home/tls.crt" >>"$home/$name/tls.key"
  done
  compose up -d
  within 60 says true a mongo --quiet --eval 'rs.initiate({_id: "rs", members: ["a", "b", "c"].map((host, _id) => ({_id, host}))}).ok == 1'
  within 60 says PRIMARY,SECONDARY,SECONDARY a mongo --quiet --eval 'rs.status().members.map(m => m.stateStr).sort().join()'
}

redis_member() {
  printf '%s\n' 'protected-mode no' 'appendonly yes' 'repl-diskless-sync-delay 0' 'tls-port 6380' 'tls-auth-clients no' 'tls-cert-file /conf/tls.crt' \
    'tls-key-file /conf/tls.key' "${@:2}" | member "$1" "$registry/redis:7.2.8" /data /conf/server.conf
}

redis_set() {
  new_project
  redis_member a
  redis_member b 'replicaof a 6379'
  compose up -d
  within 60 says master_link_status:up b redis-cli info
}

# sentinel_set gives each server a Sentinel, such as sa for a.
sentinel_set() {
  new_project
  redis_member a 'replica-announce-ip a'
  for name in b c; do redis_member "$name" "replica-announce-ip $name" 'replicaof a 6379'; done
  for name in sa sb sc; do
    printf '%s\n' 'protected-mode no' 'sentinel '{{resolve,announce}'-hostnames yes',"announce-ip $name",'monitor orders a 6379 2','failover-timeout orders 10000'} |
      MODE=rw member "$name" "$registry/redis:7.2.8" /data '/conf/server.conf --sentinel'
  done
  compose up -d a b c
  within 60 says connected_slaves:2 a redis-cli info
  compose up -d
  for name in sa sb sc; do within 60 says slaves=2,sentinels=3 "$name" redis-cli -p 26379 info; done
}

cluster_set() {
  new_project
  for name in a b c d e f; do redis_member "$name" 'cluster-enabled yes'; done
  compose up -d
  within 60 says 'slots covered' a redis-cli --cluster create {a,b,c,d,e,f}:6379 --cluster-replicas 1 --cluster-yes
  for name in d e f; do within 60 says master_link_status:up "$name" redis-cli info; done
}
