#!/bin/bash
# Defines the commands of the cases. The programs are in /srv/replicante, and the other files in $SHARED.
# shellcheck disable=SC2034 # the cases use the variables
PC=/etc/postgresql/15/main/postgresql.conf PD=/var/lib/postgresql/15/main RF=/etc/redis/redis.conf SF=/etc/redis/sentinel.conf
MF=/etc/mysql/mariadb.conf.d/99-local.cnf EF=/etc/default/etcd GF=/etc/mongod.conf

install_product() {
  ln -s /srv/replicante/{replicore,repliagent,replictl} /usr/bin
  cp "$SHARED"/deploy/systemd/*.service /usr/lib/systemd/system
  sed -f "$SHARED"/deploy/systemd/{instance.sed,repliagent.service} >/usr/lib/systemd/system/repliagent@.service
  cp -r "$SHARED"/deploy/{sysusers.d,tmpfiles.d} /usr/lib
  systemd-sysusers
  systemd-tmpfiles --create
  systemctl daemon-reload
}

# install_mongod follows the makers' package, which Debian lacks.
install_mongod() {
  useradd -r mongodb
  install -d -o mongodb -g mongodb /var/lib/mongodb /var/log/mongodb
  printf '%s\n' '[Service]' User=mongodb "ExecStart=$SHARED/mongo/bin/mongod --config $GF" LimitNOFILE=64000 '[Install]' WantedBy=multi-user.target \
    >/etc/systemd/system/mongod.service
  printf '%s\n' storage: '  dbPath: /var/lib/mongodb' systemLog: '  destination: file' '  logAppend: true' '  path: /var/log/mongodb/mongod.log' \
    net: '  port: 27017' '  bindIp: 127.0.0.1' >$GF
}

# mongo_data prints "marker" if the directory of a listening mongod has that file.
mongo_data() { (</dev/tcp/127.0.0.1/27017) && find "$(dirname "$(find "/proc/$(pidof mongod)/fd" -lname '*/WiredTiger.wt' -printf %l)")" -maxdepth 1 -name marker -printf %f; }

pg() { runuser -u postgres -- psql -p 5432 -XAtqc "$1"; }
redis-cli() { LD_LIBRARY_PATH=/srv command redis-cli "$@"; } # one case takes a library from the server
my() { mariadb -NBe "$1"; }

# add appends lines to a file.
add() { printf '%s\n' "${@:2}" >>"$1"; }
cnf() { add $MF '[mysqld]' "$@"; }

# dropin adds lines to the section Service of a unit, and lets systemd read them.
dropin() {
  mkdir -p "/etc/systemd/system/$1.service.d"
  add "/etc/systemd/system/$1.service.d/local.conf" '[Service]' "${@:2}"
  systemctl daemon-reload
}

# cert makes /etc/tls/NAME.key, .crt and .pem for a user.
cert() {
  mkdir -p /etc/tls
  openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -days 900 -subj /CN=localhost -addext subjectAltName=IP:127.0.0.1 \
    -keyout "/etc/tls/$1.key" -out "/etc/tls/$1.crt" 2>/dev/null
  cat "/etc/tls/$1".{key,crt} >"/etc/tls/$1.pem"
  chown "$2" "/etc/tls/$1".*
}

# issue makes /etc/tls/NAME.key and .crt, signed by the pair ISSUER. The other arguments go to openssl.
issue() {
  openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -days 900 -CA "/etc/tls/$2.crt" -CAkey "/etc/tls/$2.key" \
    -keyout "/etc/tls/$1.key" -out "/etc/tls/$1.crt" "${@:3}" 2>/dev/null
}

# chain makes the pair a for a user, with the intermediate "middle" in its file. Clients trust only "root".
chain() {
  [ -e /etc/tls/root.crt ] || { cert root root && issue middle root -subj /CN=middle; }
  issue a middle -subj /CN=db -addext subjectAltName=IP:127.0.0.1 -addext basicConstraints=CA:FALSE
  cp /etc/tls/a.crt /etc/tls/leaf.crt
  cat /etc/tls/middle.crt >>/etc/tls/a.crt
  chown "$1" /etc/tls/a.*
}

# trusted prints whether a client accepts the server at a port. The other arguments go to openssl.
trusted() { openssl s_client -connect "127.0.0.1:$1" -CAfile /etc/tls/root.crt "${@:2}" </dev/null 2>/dev/null | grep -m1 'Verify return code' || true; }

# expire gives /etc/tls/NAME.pem a certificate that has expired.
expire() { (cat "/etc/tls/$1.key" && openssl x509 -in "/etc/tls/$1.crt" -signkey "/etc/tls/$1.key" -days -1) >"/etc/tls/$1.pem"; }

vip() { ip address "$1" 10.99.0.5/32 dev lo; }

# occupy lets another process listen on a port.
occupy() {
  systemd-run -q socat "TCP6-LISTEN:$1,fork,ipv6only=1" /dev/null
  systemd-run -q socat "TCP4-LISTEN:$1,fork" /dev/null
  until (</dev/tcp/127.0.0.1/"$1" && </dev/tcp/::1/"$1") 2>/dev/null; do sleep 0.1; done
}

# disk moves the content of a directory to a volume, and mounts that there.
disk() {
  mkdir /srv/disk
  cp -a "$1/." /srv/disk
  find "$1" -mindepth 1 -delete
  mount --bind /srv/disk "$1"
}
