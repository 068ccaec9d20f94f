#!/bin/bash
# Adds a member of etcd to a node. $1 is the directory that all machines share, and $2 is the machine's address.
set -eu
shared=$1 address=$2
cat >/etc/default/etcd <<END
ETCD_NAME=$HOSTNAME
ETCD_DATA_DIR=/var/lib/etcd/lab
ETCD_LISTEN_PEER_URLS=http://$address:2380
ETCD_INITIAL_ADVERTISE_PEER_URLS=http://$address:2380
ETCD_LISTEN_CLIENT_URLS=http://0.0.0.0:2379
ETCD_ADVERTISE_CLIENT_URLS=http://$address:2379
ETCD_INITIAL_CLUSTER=redis-1=http://10.77.2.1:2380,redis-2=http://10.77.2.2:2380,redis-3=http://10.77.2.3:2380
ETCD_ELECTION_TIMEOUT=5000
END

# The unit logs its events like that of Redis, in a file of its own.
install /dev/stdin /usr/local/bin/log-etcd-stop <<END
#!/bin/sh
case \$(curl -fsS 127.0.0.1:2379/metrics | grep '^etcd_server_is_leader ') in *0) role=follower ;; *1) role=leader ;; *) role=unknown ;; esac
echo $HOSTNAME stops \$role >>$shared/etcd-events
END
mkdir -p /etc/systemd/system/etcd.service.d
cat >/etc/systemd/system/etcd.service.d/events.conf <<END
[Service]
ExecStop=+/usr/local/bin/log-etcd-stop
ExecStartPost=+/bin/sh -c 'echo %H serves >>$shared/etcd-events'
END
rm -rf /var/lib/etcd/lab
systemctl daemon-reload
systemctl -q enable --now --no-block etcd
