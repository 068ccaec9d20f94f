#!/bin/bash
# Sets up a node: Redis with Sentinel, the agent's package, and the test's repository. $1 is the directory that all machines share.
set -eu
shared=$1
printf 'bind 0.0.0.0\nprotected-mode no\nappendonly yes\nrepl-diskless-sync-delay 0\n' >>/etc/redis/redis.conf
[ "$HOSTNAME" = redis-1 ] || echo replicaof 10.77.2.1 6379 >>/etc/redis/redis.conf
sed -i 's/mymaster 127.0.0.1/mymaster 10.77.2.1/' /etc/redis/sentinel.conf

# The unit logs an event with the server's role when the server stops, and another event when it has loaded its data again.
mkdir /etc/systemd/system/redis-server.service.d
cat >/etc/systemd/system/redis-server.service.d/events.conf <<END
[Service]
ExecStop=+/bin/sh -c 'echo %H stops \$\$(redis-cli role | head -n 1) >>$shared/events'
ExecStartPost=+/bin/sh -c 'echo %H serves >>$shared/events'
END
systemctl daemon-reload
systemctl -q enable --now redis-server redis-sentinel

echo "deb [trusted=yes] file:$shared/repository ./" >/etc/apt/sources.list.d/lab.list
cat >/etc/apt/apt.conf.d/60lab <<END
APT::Periodic::Unattended-Upgrade "always";
Unattended-Upgrade::Origins-Pattern { "origin=Lab"; };
Unattended-Upgrade::Automatic-Reboot "true";
END
apt-get update
apt-get install -y tool /srv/replicante/replicante-agent_*.deb
