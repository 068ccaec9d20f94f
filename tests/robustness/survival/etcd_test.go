//go:build outside

package survival

var etcdTrials = group{"etcd", etcd, []trial{
	{name: "another data directory", twin: "add $EF ETCD_DATA_DIR=/var/lib/etcd/default/ ETCD_INITIAL_CLUSTER_STATE=existing ETCD_HEARTBEAT_INTERVAL=100",
		fault: "add $EF ETCD_DATA_DIR=/var/lib/etcd/new", names: "ETCD_DATA_DIR", certain: true},
	{name: "deleted data", setUp: "add $EF ETCD_MAX_SNAPSHOTS=0 ETCD_MAX_WALS=0", twin: "cp -a /var/lib/etcd/default /srv/copy; rm -r /srv/copy", fault: "rm -r /var/lib/etcd/default",
		names: "no longer in", certain: true},
	{name: "the database's owner", twin: "chgrp -R root /var/lib/etcd/default", fault: "chown root /var/lib/etcd/default/member/snap/db", names: "database file", certain: true},
	{name: "the program", twin: "cp /usr/bin/etcd /usr/bin/new; mv /usr/bin/new /usr/bin/etcd", fault: "chmod -x /usr/bin/etcd", names: "ExecStart", certain: true},
	{name: "the key", setUp: etcdTLS, twin: "chmod 644 /etc/tls/a.key", fault: ": >/etc/tls/a.key; sleep 6", names: "has no key", certain: true},
	{name: "a key of another certificate", setUp: etcdTLS, twin: renew, fault: mismatch, names: "does not belong", certain: true},
	{name: "an environment file", setUp: "touch /srv/{one,two}; dropin etcd EnvironmentFile=-/srv/one EnvironmentFile=/srv/two", twin: "rm /srv/one; chmod 600 /srv/two", fault: "rm /srv/two",
		names: "EnvironmentFile", certain: true},
	{name: "the working directory", setUp: "mkdir /srv/work; dropin etcd WorkingDirectory=/srv/work", twin: "rmdir /srv/work; mkdir /srv/work", fault: "rmdir /srv/work", names: "WorkingDirectory", certain: true},
	{name: "another user", twin: "dropin etcd User=etcd", fault: "dropin etcd User=nobody", names: "user nobody", certain: true},
	{name: "a group that does not exist", setUp: "groupadd one; groupadd two; dropin etcd SupplementaryGroups=one", twin: "groupdel two", fault: "groupdel one", names: "group one", certain: true},
	{name: "a user that does not exist", twin: "useradd somebody", fault: "dropin etcd User=etdc", names: "etdc", certain: true},
	{name: "an unknown flag", twin: "add $EF '# DAEMON_ARGS=--snapshot-cuont=5'", fault: "add $EF DAEMON_ARGS=--snapshot-cuont=5", names: "does not know"},
	{name: "a command that might repair", setUp: etcdTLS + "; dropin etcd 'ExecStartPre=/bin/chown -R etcd /etc/tls'", twin: "chown root /etc/tls/a.key",
		fault: "chown root /var/lib/etcd/default", names: "may not work in"},
	{name: "an address that the machine lacks", twin: "vip add; vip del", fault: "add $EF ETCD_LISTEN_PEER_URLS=http://10.99.0.5:2380", names: "10.99.0.5", certain: true},
	{name: "a name to listen on", twin: "add $EF ETCD_LISTEN_PEER_URLS=http://localhost:2380", fault: "add $EF ETCD_LISTEN_PEER_URLS=http://$(hostname):2380",
		names: "only on IP addresses", certain: true},
	{name: "data under /tmp", twin: "cp -a /var/lib/etcd/default /tmp/backup", names: "memory file system", grave: true, reboots: true, refusesReboot: true,
		fault: "systemctl stop etcd; mv /var/lib/etcd/default /tmp/data; add $EF ETCD_DATA_DIR=/tmp/data; systemctl start etcd"},
}}
