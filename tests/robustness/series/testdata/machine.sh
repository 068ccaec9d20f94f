#!/bin/bash
# Defines the commands that set up a machine. The programs are in /srv/replicante, and the other files in $SHARED.
# $ADDRESS is the machine's own address, and $PEERS has those of all nodes.
read -ra peers <<<"${PEERS:-}"

install_product() {
  cp /srv/replicante/{replicore,repliagent,replictl} /usr/bin
  cp "$SHARED"/deploy/systemd/*.service /usr/lib/systemd/system
  sed -f "$SHARED"/deploy/systemd/{instance.sed,repliagent.service} >/usr/lib/systemd/system/repliagent@.service
  cp -r "$SHARED"/deploy/{sysusers.d,tmpfiles.d} /usr/lib
  systemd-sysusers
  systemd-tmpfiles --create
  systemctl -q disable --now etcd redis-server apt-daily.timer apt-daily-upgrade.timer
  rm -f /etc/apt/apt.conf.d/*proxy* /etc/apt/sources.list /etc/apt/sources.list.d/*
  echo force-unsafe-io >/etc/dpkg/dpkg.cfg.d/test
  useradd -r store
  install -d -o store -g store /var/lib/store /etc/store
}

# install_series PRODUCT SERIES installs a series as another tool would, and leaves no repository behind.
install_series() {
  echo "deb [trusted=yes] http://10.77.0.1/$1/$2 ./" >/etc/apt/sources.list
  apt-get -qq update
  apt-get -qq -y --allow-downgrades install "$1=$(sed -n 's/^Version: //p' "$SHARED/repositories/$1/$2/Packages")" >/dev/null
  rm /etc/apt/sources.list
}

# unit NAME COMMAND starts a service. It does not start while the file /run/refuse-NAME exists.
unit() {
  printf '%s\n' '[Service]' User=store "ExecStartPre=/bin/sh -c '! test -e /run/refuse-$1'" "ExecStart=$2" WorkingDirectory=/var/lib/store LimitNOFILE=65535 \
    SuccessExitStatus=143 '[Install]' WantedBy=multi-user.target >"/etc/systemd/system/$1.service"
  chown -R store /etc/store /var/lib/store
  systemctl enable -q --now "$1"
}

# each FORMAT prints a format with the number and the address of each node, separated by commas.
each() {
  local i list=()
  # shellcheck disable=SC2059 # the argument is the format
  for i in "${!peers[@]}"; do list+=("$(printf "$1" "$((i + 1))" "${peers[i]}")"); done
  (IFS=, && echo "${list[*]}")
}

start_mongod() {
  unit store "/usr/share/mongodb/bin/mongod --port 27017 --bind_ip_all --nounixsocket --dbpath /var/lib/store --wiredTigerCacheSizeGB 0.25 --oplogSize 64 \
--setParameter shutdownTimeoutMillisForSignaledShutdown=500 $*"
}

start_mongos() { unit store "/usr/share/mongodb/bin/mongos --port 27017 --bind_ip_all --nounixsocket --configdb config/${peers[0]}:27017"; }

start_redis() {
  printf '%s\n' 'protected-mode no' 'dir /var/lib/store' 'appendonly yes' 'repl-diskless-sync-delay 0' "$@" >/etc/store/redis.conf
  unit store "/usr/share/redis/bin/redis-server /etc/store/redis.conf"
}

start_with_sentinel() {
  if [[ $ADDRESS == "${peers[0]}" ]]; then start_redis; else start_redis "replicaof ${peers[0]} 6379"; fi
  printf '%s\n' 'protected-mode no' "sentinel monitor orders ${peers[0]} 6379 2" 'sentinel failover-timeout orders 10000' >/etc/store/sentinel.conf
  unit sentinel "/usr/share/redis/bin/redis-server /etc/store/sentinel.conf --sentinel"
}

start_kafka() {
  printf '%s\n' process.roles=broker,controller "node.id=${ADDRESS##*.}" "controller.quorum.voters=$(each '%s@%s:9093')" log.dirs=/var/lib/store \
    listeners=PLAINTEXT://:9092,CONTROLLER://"$ADDRESS":9093 "advertised.listeners=PLAINTEXT://$ADDRESS:9092" controller.listener.names=CONTROLLER \
    default.replication.factor=3 min.insync.replicas=2 num.partitions=3 log.cleaner.dedupe.buffer.size=2097152 num.network.threads=1 num.io.threads=2 \
    controller.quorum.fetch.timeout.ms=8000 controller.quorum.request.timeout.ms=6000 >/etc/store/server.properties
  /usr/share/kafka/bin/kafka-storage.sh format -t MkU3OEVBNTcwNTJENDM2Qk -c /etc/store/server.properties
  unit store "/usr/share/kafka/bin/kafka-server-start.sh /etc/store/server.properties"
}

forward() { systemd-run -q --socket-property "ListenStream=$1" /usr/lib/systemd/systemd-socket-proxyd "$2"; }

# configure_search PRODUCT MANAGER writes the files of OpenSearch or Elasticsearch. Unless the transport is on a loopback address, these demand
# higher limits than a container may have.
configure_search() {
  local peer own=127.0.1.${ADDRESS##*.}
  forward "$ADDRESS:9301" "$own:9300"
  for peer in "${peers[@]}"; do [[ $peer == "$ADDRESS" ]] || forward "127.0.1.${peer##*.}:9300" "$peer:9301"; done
  printf '%s\n' "node.name: $ADDRESS" "http.host: [$ADDRESS, 127.0.0.1]" "transport.host: $own" 'path: {data: /var/lib/store/data, logs: /var/lib/store}' \
    "discovery.seed_hosts: $(each '127.0.1.%s%.0s')" "cluster.initial_$2_nodes: $(each '%.0s%s')" 'cluster.routing.allocation.disk.threshold_enabled: false' \
    >"/etc/store/$1.yml"
  printf '%s\n' appender.c.type=Console appender.c.name=c rootLogger.level=info rootLogger.appenderRef.c.ref=c >/etc/store/log4j2.properties
}

start_opensearch() {
  configure_search opensearch cluster_manager
  unit store /usr/share/opensearch/bin/opensearch
}

start_elasticsearch() {
  configure_search elasticsearch master
  printf '%s\n' -Xms400m -Xmx400m -XX:TieredStopAtLevel=1 -XX:+UseSerialGC -XX:-AlwaysPreTouch >/etc/store/jvm.options
  mkdir /etc/systemd/system/store.service.d
  printf '%s\n' '[Service]' 'Environment=ES_PATH_CONF=/etc/store ES_JAVA_HOME=/usr/share/elasticsearch/jdk' KillMode=process >/etc/systemd/system/store.service.d/env.conf
  unit store /usr/share/elasticsearch/bin/elasticsearch
}

# unpack_redis SERIES makes /opt/SERIES, as from a tarball.
unpack_redis() {
  dpkg-deb -x "$SHARED/repositories/redis/$1/redis.deb" "/opt/$1.tmp"
  mv "/opt/$1.tmp/usr/share/redis" "/opt/$1"
}

start_in_cluster() {
  unpack_redis 7.0 && unpack_redis 8.8
  ln -s 7.0 /opt/current
  printf '%s\n' 'protected-mode no' 'dir /var/lib/store' 'appendonly yes' 'repl-diskless-sync-delay 0' 'cluster-enabled yes' >/etc/store/redis.conf
  unit store "/opt/current/bin/redis-server /etc/store/redis.conf"
}
