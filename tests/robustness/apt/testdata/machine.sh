#!/bin/bash
# Sets up a machine of the test. The programs are in /srv/replicante, and the files of deploy/ in $1. A node also gets the primary's address.
set -eu
deploy=$1 primary=${2:-}
cp /srv/replicante/{replicore,repliagent,replictl} /usr/bin
cp "$deploy"/systemd/*.service /usr/lib/systemd/system
cp -r "$deploy"/{sysusers.d,tmpfiles.d} /usr/lib
systemd-sysusers
systemd-tmpfiles --create
systemctl daemon-reload
systemctl -q disable --now etcd apt-daily.timer apt-daily-upgrade.timer
[ "$primary" ] || exit 0

printf 'bind 0.0.0.0\nprotected-mode no\nappendonly yes\nrepl-diskless-sync-delay 0\n' >>/etc/redis/redis.conf
[ "$HOSTNAME" = redis-1 ] || echo "replicaof $primary 6379" >>/etc/redis/redis.conf
printf 'protected-mode no\nsentinel monitor orders %s 6379 2\nsentinel failover-timeout orders 10000\n' "$primary" >/etc/sentinel.conf
systemctl restart redis-server
systemd-run -q --unit sentinel redis-server /etc/sentinel.conf --sentinel

rm -f /etc/apt/apt.conf.d/*proxy*
echo 'Acquire::Retries "0";' >/etc/apt/apt.conf.d/60test
echo 'deb [trusted=yes] http://10.77.0.1/main ./' >/etc/apt/sources.list
apt-get -qq update
apt-get -qq -y install tool
