# Patroni and etcd on pg-1 to pg-3. "start" runs on each node, and everything else runs on the control machine.
sql() { /usr/lib/postgresql/15/bin/psql -qAt "postgresql://postgres@$1/postgres?connect_timeout=2$3" -c "$2"; }
primary() { sql pg-1.example,pg-2.example,pg-3.example "$1" '&target_session_attrs=read-write'; }
case $1 in
start)
  address=10.77.3.${HOSTNAME#pg-}
  cat >>/etc/default/etcd <<END
ETCD_LISTEN_PEER_URLS=http://0.0.0.0:2380
ETCD_INITIAL_ADVERTISE_PEER_URLS=http://$address:2380
ETCD_LISTEN_CLIENT_URLS=http://0.0.0.0:2379
ETCD_ADVERTISE_CLIENT_URLS=http://$address:2379
ETCD_INITIAL_CLUSTER=pg-1=http://10.77.3.1:2380,pg-2=http://10.77.3.2:2380,pg-3=http://10.77.3.3:2380
END
  cat >/etc/patroni/config.yml <<END
scope: orders
name: $HOSTNAME
etcd3: {host: "127.0.0.1:2379"}
restapi: {listen: "0.0.0.0:8008", connect_address: "$address:8008", authentication: {username: patroni, password: secret}}
bootstrap: {dcs: {loop_wait: 2}}
postgresql:
  listen: 0.0.0.0:5432
  connect_address: $address:5432
  data_dir: /var/lib/postgresql/15/orders
  bin_dir: /usr/lib/postgresql/15/bin
  authentication: {superuser: {username: postgres}, replication: {username: replicator}}
  pg_hba: [local all all trust, host all all all trust, host replication all all trust]
  basebackup: {checkpoint: fast}
END
  systemctl -q enable --now --no-block etcd patroni ;;
form)
  until [ "$(primary "select count(*) from pg_stat_replication where application_name like 'pg-%'")" = 2 ]; do sleep 0.5; done
  primary 'create table writes (i int)' ;;
write)
  for ((i = 0; ; i++)); do
    ! primary "insert into writes values ($i)" || { echo $i >>/root/acknowledged && echo "$EPOCHREALTIME" >>/root/times; }
    sleep 0.1
  done ;;
pause) awk 'NR > 1 && $1 - last > most {most = $1 - last} {last = $1} END {printf "%.1f", most}' /root/times ;;
offer) # an update that needs a reboot, and one of etcd
  build() {
    mkdir -p "/root/$1-$2/DEBIAN" /srv/updates
    printf 'Package: %s\nVersion: %s\nArchitecture: %s\nMaintainer: Lab <lab@example.com>\nDescription: %s\n' "$1" "$2" "$(dpkg --print-architecture)" "$1" >"/root/$1-$2/DEBIAN/control"
    printf '#!/bin/sh\n[ -z "$2" ] || touch /run/reboot-required\n' | install /dev/stdin "/root/$1-$2/DEBIAN/postinst"
    dpkg-deb --build "/root/$1-$2" "/srv/updates/$1-$2.deb"
  }
  build tool 1 && build tool 2 && build etcd-server 99
  cd /srv/updates && dpkg -i tool-1.deb
  for deb in tool-2.deb etcd-server-99.deb; do
    dpkg-deb -f $deb && printf 'Filename: ./%s\nSize: %s\nSHA256: %s\n\n' $deb "$(stat -c %s $deb)" "$(sha256sum <$deb | cut -c -64)"
  done >Packages
  echo 'deb [trusted=yes] file:/srv/updates ./' >/etc/apt/sources.list.d/updates.list ;;
read) primary 'select i from writes' ;;
starts) for n in 1 2 3; do sql pg-$n.example 'select extract(epoch from pg_postmaster_start_time())'; done ;;
esac
