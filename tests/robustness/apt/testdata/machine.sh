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

if [[ $HOSTNAME == rpm-* ]]; then # from now on, rpm owns Redis
  rm /etc/debian_version /usr/bin/apt-get
  mkdir -p /etc/rpm /etc/yum.repos.d /etc/dnf/{vars,plugins}
  echo '%_dbpath /var/lib/rpm' >/etc/rpm/macros
  echo 1 >/etc/dnf/vars/releasever
  printf '[main]\nskip_if_unavailable=1\ninstallonly_limit=2\nretries=1\nbest=1\ngpgcheck=0\n' >/etc/dnf/dnf.conf
  printf '[main]\nenabled=1\nlocklist=/etc/dnf/plugins/versionlock.list\n' >/etc/dnf/plugins/versionlock.conf
  printf '[main]\nenabled=0\n' >/etc/dnf/plugins/local.conf # this plugin would keep offering each downloaded package
  touch /etc/dnf/plugins/versionlock.list
  printf '[base]\nname=base\nbaseurl=http://10.77.0.1/main\n' >/etc/yum.repos.d/base.repo
  dnf -q -y install tool redis-server redis-tools libredis
fi

printf 'bind 0.0.0.0\nprotected-mode no\nappendonly yes\nrepl-diskless-sync-delay 0\n' >>/etc/redis/redis.conf
[ "${HOSTNAME#rpm-}" = redis-1 ] || echo "replicaof $primary 6379" >>/etc/redis/redis.conf
printf 'protected-mode no\nsentinel monitor orders %s 6379 2\nsentinel failover-timeout orders 10000\n' "$primary" >/etc/sentinel.conf
systemctl restart redis-server
printf '%s\n' '[Service]' 'ExecStart=/usr/bin/redis-server /etc/sentinel.conf --sentinel' '[Install]' WantedBy=multi-user.target >/etc/systemd/system/sentinel.service
systemctl enable -q --now sentinel

[[ $HOSTNAME != rpm-* ]] || exit 0
rm -f /etc/apt/apt.conf.d/*proxy*
echo 'Acquire::Retries "0";' >/etc/apt/apt.conf.d/60test
echo 'deb [trusted=yes] http://10.77.0.1/main ./' >/etc/apt/sources.list
apt-get -qq update
apt-get -qq -y install tool
