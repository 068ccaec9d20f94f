//go:build outside

package survival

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
	{name: "the append-only file", setUp: "redis-cli config set appendonly yes; redis-cli config rewrite; sleep 1", twin: "rm /var/lib/redis/dump.rdb",
		fault: "rm -r /var/lib/redis/appendonlydir", names: "no longer in", certain: true},
	{name: "the sandbox", setUp: "install -d -o redis /srv/log; add $RF 'logfile /srv/log/redis.log'; dropin redis-server ReadWritePaths=/srv/log",
		twin: "rm -r /srv/log; install -d -o redis /srv/log", fault: "rm -r /etc/systemd/system/redis-server.service.d; systemctl daemon-reload", names: "sandbox", certain: true},
	{name: "a hidden directory", setUp: "install -d -o redis /home/log", twin: "dropin redis-server ReadWritePaths=-/home/log", fault: "add $RF 'logfile /home/log/redis.log'",
		names: "ProtectHome=no", certain: true},
	{name: "an address", setUp: "vip add; add /etc/rc.local 'ip address add 10.99.0.5/32 dev lo'; add $RF 'bind 127.0.0.1 10.99.0.5 -10.99.0.6'", twin: "touch $RF",
		fault: "vip del", names: "10.99.0.5", certain: true},
	{name: "a port that is taken", twin: "occupy 6390", fault: "add $RF 'port 6390'", names: "port 6390", certain: true},
	{name: "too few open files", twin: "dropin redis-server LimitNOFILE=20000", fault: "dropin redis-server LimitNOFILE=20", names: "LimitNOFILE"},
	{name: "an unsaved user", twin: "redis-cli acl setuser one on nopass; redis-cli config rewrite", fault: "redis-cli acl setuser two on nopass", names: "ACL users", state: "redis-cli acl users"},
	{name: "a disabled unit", twin: "systemctl reenable -q redis-server", fault: "systemctl disable -q redis-server", names: "would not start at boot", reboots: true, refusesReboot: true},
	{name: "an unread drop-in", twin: "dropin redis-server Nice=1 ExecStartPre=-/srv/none Environment=A=b; add /etc/systemd/system/redis-server.service.d/local.conf '# why'", fault: "printf '[Service]\\nUser=nobody\\n' >/etc/systemd/system/redis-server.service.d/user.conf",
		names: "at the next boot", reboots: true},
	{name: "data in memory", twin: "mount -t tmpfs tmpfs /mnt", names: "memory file system", reboots: true, refusesReboot: true,
		fault: "systemctl stop redis-server; cp -a /var/lib/redis /srv; add /etc/fstab 'tmpfs /var/lib/redis tmpfs uid=redis'; mount /var/lib/redis; cp -a /srv/redis/. /var/lib/redis; systemctl start redis-server"},
	{name: "an address from ip address add", twin: "vip add", fault: "sleep 3; vip add; add $RF 'bind 127.0.0.1 10.99.0.5'; systemctl restart redis-server", names: "added by hand", reboots: true},
}}
