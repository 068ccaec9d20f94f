//go:build outside

package survival

const redisAOF = "redis-cli config set appendonly yes; redis-cli config rewrite; sleep 1"

var redisTrials = group{"redis", redis, []trial{
	{name: "the log's owner", twin: "cd /var/log/redis; mv redis-server.log old.log; chown root old.log", fault: "chown root:root /var/log/redis/redis-server.log", names: "logfile", certain: true},
	{name: "the file's mode", twin: "chown root:redis $RF", fault: "chmod 600 $RF", names: "not readable", certain: true},
	{name: "a directory above the key", setUp: redisTLS, twin: "chmod 711 /etc/tls", fault: "chmod 700 /etc/tls", names: "may not read", certain: true},
	{name: "a key of another certificate", setUp: redisTLS, twin: renew, fault: mismatch, names: "does not belong", certain: true},
	{name: "the aclfile's owner", setUp: "install -o redis -m 600 /dev/null /etc/redis/users; add $RF 'aclfile /etc/redis/users'", twin: "chmod 400 /etc/redis/users",
		fault: "chown root /etc/redis/users", names: "aclfile", certain: true},
	{name: "a socket's directory", setUp: "install -d -o redis /var/lib/redis/run; add $RF 'unixsocket /var/lib/redis/run/s'", twin: "chmod 700 /var/lib/redis/run",
		fault: "rm -r /var/lib/redis/run", names: "unixsocket", certain: true},
	{name: "a library", twin: moveLibrary, fault: "cp /usr/lib/liblzf.so.1 /srv; rm /usr/lib/liblzf.so*", names: "library", certain: true},
	{name: "the append-only file", setUp: redisAOF, twin: "rm /var/lib/redis/dump.rdb",
		fault: "rm -r /var/lib/redis/appendonlydir", names: "no longer in", certain: true},
	{name: "a file of the manifest", setUp: redisAOF, twin: "touch /var/lib/redis/appendonlydir/old.aof", fault: "rm /var/lib/redis/appendonlydir/*.incr.aof", names: "BGREWRITEAOF", certain: true},
	{name: "a renamed command in the append-only file", setUp: redisAOF, twin: `redis-cli -n 1 set a b; redis-cli -n 1 flushdb; add $RF 'rename-command FLUSHALL ""'`,
		fault: `add $RF 'rename-command FLUSHDB ""'`, names: "FLUSHDB", certain: true},
	{name: "cluster-enabled beside keys", twin: "add $RF 'cluster-enabled no'", fault: "add $RF 'cluster-enabled yes'", names: "cluster-enabled", certain: true},
	{name: "nodes.conf", setUp: `redis-cli flushall; add $RF 'cluster-enabled yes'; systemctl restart redis-server; redis-cli cluster addslotsrange 0 16383
		until redis-cli -e set k marker; do sleep 0.1; done`,
		twin: "cp /var/lib/redis/nodes.conf{,.old}", fault: "rm /var/lib/redis/nodes.conf", names: "CLUSTER SAVECONFIG", certain: true},
	{name: "TLS without a CA", setUp: "cert a redis; add $RF 'tls-cert-file /etc/tls/a.crt' 'tls-key-file /etc/tls/a.key' 'tls-port 6380' 'tls-auth-clients no'",
		twin: "add $RF 'tls-replication no'", fault: "add $RF 'tls-auth-clients yes'", names: "tls-ca-cert-file", certain: true},
	{name: "a comment in the aclfile", setUp: "install -o redis -m 600 /dev/null /etc/redis/users; add $RF 'aclfile /etc/redis/users'",
		twin: "add /etc/redis/users '' 'user app on >pw ~app:* +@read'", fault: "add /etc/redis/users '# for the shop'", names: "no comments", certain: true},
	{name: "the sandbox", setUp: "install -d -o redis /srv/log; add $RF 'logfile /srv/log/redis.log'; dropin redis-server ReadWritePaths=/srv/log",
		twin: "rm -r /srv/log; install -d -o redis /srv/log", fault: "rm -r /etc/systemd/system/redis-server.service.d; systemctl daemon-reload", names: "sandbox", certain: true},
	{name: "a hidden directory", setUp: "install -d -o redis /home/log", twin: "dropin redis-server ReadWritePaths=-/home/log", fault: "add $RF 'logfile /home/log/redis.log'",
		names: "ProtectHome=no", certain: true},
	{name: "an address", setUp: "vip add; add /etc/rc.local 'ip address add 10.99.0.5/32 dev lo'; add $RF 'bind 127.0.0.1 10.99.0.5 -10.99.0.6'", twin: "touch $RF",
		fault: "vip del", names: "10.99.0.5", certain: true},
	{name: "a port that is taken", twin: "occupy 6390", fault: "add $RF 'port 6390'", names: "port 6390", certain: true},
	{name: "too few open files", twin: "dropin redis-server LimitNOFILE=20000", fault: "dropin redis-server LimitNOFILE=20", names: "LimitNOFILE", certain: true},
	{name: "a unit's limit that lowers maxclients", twin: "dropin redis-server LimitNOFILE=20000", fault: "dropin redis-server LimitNOFILE=1024", names: "maxclients",
		state: "redis-cli config get maxclients"},
	{name: "a required unit", setUp: `add /etc/systemd/system/first.service '[Service]' Type=oneshot RemainAfterExit=yes ExecStart=true; dropin redis-server '[Unit]' Requires=first.service`,
		twin: "dropin redis-server '[Unit]' Wants=none.service", fault: "rm /etc/systemd/system/first.service; systemctl daemon-reload", names: "first.service", certain: true, reboots: true},
	{name: "an unsaved user", twin: "redis-cli acl setuser one on nopass; redis-cli config rewrite", fault: "redis-cli acl setuser two on nopass", names: "ACL users", state: "redis-cli acl users"},
	{name: "a disabled unit", twin: "systemctl reenable -q redis-server", fault: "systemctl disable -q redis-server", names: "would not start at boot", reboots: true, refusesReboot: true},
	{name: "an unread drop-in", twin: "dropin redis-server Nice=1 ExecStartPre=-/srv/none Environment=A=b; add /etc/systemd/system/redis-server.service.d/local.conf '# why'", fault: "printf '[Service]\\nUser=nobody\\n' >/etc/systemd/system/redis-server.service.d/user.conf",
		names: "at the next boot", reboots: true},
	{name: "data in memory", twin: "mount -t tmpfs tmpfs /mnt", names: "memory file system", grave: true, reboots: true, refusesReboot: true,
		fault: "systemctl stop redis-server; cp -a /var/lib/redis /srv; add /etc/fstab 'tmpfs /var/lib/redis tmpfs uid=redis'; mount /var/lib/redis; cp -a /srv/redis/. /var/lib/redis; systemctl start redis-server"},
	{name: "an address from ip address add", twin: "vip add", fault: "sleep 3; vip add; add $RF 'bind 127.0.0.1 10.99.0.5'; systemctl restart redis-server", names: "added by hand", reboots: true},
}}
