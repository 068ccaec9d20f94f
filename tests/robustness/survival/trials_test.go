//go:build outside

package survival

// server says how to start a datastore, and how to write and read the word "marker" in it. testdata/machine.sh has the commands.
type server struct{ unit, start, seed, read, login string }

var (
	postgresql = server{"postgresql@15-main", "systemctl enable -q --now postgresql", `pg "create table t as select 'marker' v; create role root superuser login"`,
		"pg 'select v from t'", "--driver postgresql --address /var/run/postgresql/.s.PGSQL.5432 --user root"}
	redis   = server{"redis-server", "systemctl enable -q --now redis-server", "redis-cli -e set k marker; redis-cli -e save", "redis-cli -e get k", ""}
	mariadb = server{"mariadb", "systemctl enable -q --now mariadb",
		`my "create database app; create table app.t as select 'marker' v"`, "my 'select v from app.t'", "--driver mysql --address /run/mysqld/mysqld.sock --user root"}
	etcd    = server{"etcd", "systemctl enable -q --now etcd", "etcdctl put k marker", "etcdctl --dial-timeout=1s --command-timeout=1s get k", ""}
	mongodb = server{"mongod", "install_mongod; systemctl enable -q --now mongod", "echo marker >/var/lib/mongodb/marker; mongo_data", "mongo_data", ""}
)

// trial is a fault with its sound twin. The server starts with setUp. The twin is a similar change that the server must survive, and
// that no view may warn of. The fault follows after that real restart or reboot.
type trial struct {
	name, setUp, twin, fault string
	// names is what all views must say. state prints what must survive besides the data.
	names, state string
	// certain is true if the restart must be refused.
	certain, reboots, refusesReboot bool
}

const (
	pgTLS    = `cert a postgres; cert b postgres; add $PC ssl=on "ssl_cert_file='/etc/tls/a.crt'" "ssl_key_file='/etc/tls/a.key'"`
	redisTLS = `cert a redis; cert b redis; add $RF 'tls-port 6380' 'tls-cert-file /etc/tls/a.crt' 'tls-key-file /etc/tls/a.key' 'tls-ca-cert-file /etc/tls/a.crt'`
	mariaTLS = `cert a mysql; cert b mysql; cnf ssl_cert=/etc/tls/a.crt ssl_key=/etc/tls/a.key`
	etcdTLS  = `cert a etcd; cert b etcd; add $EF ETCD_LISTEN_CLIENT_URLS=http://127.0.0.1:2379,https://127.0.0.1:2479 ETCD_ADVERTISE_CLIENT_URLS=http://127.0.0.1:2379 ` +
		`ETCD_CERT_FILE=/etc/tls/a.crt ETCD_KEY_FILE=/etc/tls/a.key`
	mongoTLS = `cert a mongodb; cert b mongodb; add $GF '  tls:' '    mode: allowTLS' '    certificateKeyFile: /etc/tls/a.pem' '    CAFile: /etc/tls/a.crt'`
	// renew installs another pair, and mismatch only the old key again. The wait exceeds the time that a renewal may take.
	renew    = `cp -p /etc/tls/a.key /srv/old.key; for kind in key crt pem; do cp /etc/tls/b.$kind /etc/tls/a.$kind; done`
	mismatch = `cp /srv/old.key /etc/tls/a.key; cat /etc/tls/a.{key,crt} >/etc/tls/a.pem; sleep 6`
	// moveLibrary puts a library into another directory that the linker knows.
	moveLibrary = `mv /usr/lib/*/liblzf.so* /usr/lib; ldconfig`
)

var trials = []struct {
	name string
	server
	trials []trial
}{
	{"postgresql", postgresql, []trial{
		{name: "the key's mode", setUp: pgTLS, twin: "chown root:postgres /etc/tls/a.key; chmod 640 /etc/tls/a.key", fault: "chmod 644 /etc/tls/a.key", names: "ssl_key_file", certain: true},
		{name: "the key's owner", setUp: pgTLS, twin: "chown root:root /etc/tls/a.key; chmod 600 /etc/tls/a.key; setfacl -m u:postgres:r /etc/tls/a.key", fault: "setfacl -b /etc/tls/a.key",
			names: "may not read", certain: true},
		{name: "a group that the user has left", twin: "adduser -q postgres adm", fault: "deluser -q postgres ssl-cert", names: "has left a group"},
		{name: "a key of another certificate", setUp: pgTLS, twin: renew, fault: mismatch, names: "does not belong", certain: true},
		{name: "the data directory's mode", twin: "chmod 750 $PD", fault: "chmod 770 $PD", names: "data_directory", certain: true},
		{name: "a file of root in the data", twin: "touch $PD/notes.txt", fault: "chown root $PD/postmaster.opts", names: "postmaster.opts", certain: true},
		{name: "an empty directory is tidied away", twin: "mkdir $PD/old; rmdir $PD/old", fault: "rmdir $PD/pg_twophase", names: "pg_twophase", certain: true},
		{name: "a preloaded library", setUp: `add $PC "shared_preload_libraries='pg_stat_statements'"`, twin: "rm /usr/lib/postgresql/15/lib/auto_explain.so",
			fault: "rm /usr/lib/postgresql/15/lib/pg_stat_statements.so", names: "shared_preload_libraries", certain: true},
		{name: "the program", twin: "cd /usr/lib/postgresql/15/bin; cp postgres new; mv new postgres", fault: "rm /usr/lib/postgresql/15/bin/postgres", names: "program", certain: true},
		{name: "the wrapper's log", twin: "rm -r /var/log/postgresql", fault: "chown root:root /var/log/postgresql/*.log", names: "log file", certain: true},
		{name: "the log directory", setUp: `install -d -o postgres /srv/log; add $PC logging_collector=on "log_directory='/srv/log/pg'"`, twin: "rm -r /srv/log/pg",
			fault: "rm -r /srv/log", names: "log_directory", certain: true},
		{name: "a directory for sockets", setUp: `install -d -o postgres /srv/run; add $PC "unix_socket_directories='/var/run/postgresql,/srv/run'"`, twin: "chmod 700 /srv/run",
			fault: "rm -r /srv/run", names: "unix_socket_directories", certain: true},
		{name: "more memory than the machine has", twin: "add $PC shared_buffers=128MB", fault: "add $PC shared_buffers=4000GB", names: "shared_buffers", certain: true},
		{name: "huge pages", twin: "add $PC huge_pages=try", fault: "add $PC huge_pages=on shared_buffers=4000GB", names: "huge pages", certain: true},
		{name: "its only address", setUp: `vip add; add /etc/rc.local 'ip address add 10.99.0.5/32 dev lo'; add $PC "listen_addresses='10.99.0.5'"`, twin: "vip del; vip add",
			fault: "vip del", names: "10.99.0.5", certain: true},
		{name: "a port that is taken", twin: "occupy 5440", fault: "add $PC port=5440", names: "port 5440", certain: true},
		{name: "a locale", setUp: `cp -r /usr/lib/locale/{C,xx_XX}.utf8; cp -r /usr/lib/locale/{C,yy_YY}.utf8; add $PC "lc_time='xx_XX.UTF-8'"`, twin: "rm -r /usr/lib/locale/yy*",
			fault: "rm -r /usr/lib/locale/xx*", names: "lc_time", certain: true},
		{name: "standby.signal", twin: "touch $PD/standby.signal.old", fault: "touch $PD/standby.signal", names: "as a standby", state: "pg 'select pg_is_in_recovery()'"},
		{name: "recovery.conf", twin: "touch $PD/recovery.done", fault: "touch $PD/recovery.conf", names: "recovery.conf", certain: true},
		{name: "a disabled cluster", twin: "add ${PC%/*}/start.conf '# disabled'", fault: "echo disabled >${PC%/*}/start.conf", names: "start.conf", certain: true},
		{name: "a manual cluster", twin: "add ${PC%/*}/start.conf '# manual'", fault: "echo manual >${PC%/*}/start.conf", names: "start.conf", reboots: true},
		{name: "a list of libraries in one pair of quotes", setUp: `add $PC "shared_preload_libraries='pg_stat_statements, auto_explain'"`,
			twin: `pg "alter system set shared_preload_libraries='pg_stat_statements', 'auto_explain'"`,
			fault: `pg "alter system set shared_preload_libraries='pg_stat_statements,auto_explain'"`, names: "as one name", certain: true},
		{name: "a stale volume in fstab", names: "emergency mode", reboots: true, refusesReboot: true, fault: "add /etc/fstab '/srv/backup.img /mnt/backup ext4 loop 0 0'",
			twin: "add /etc/fstab '/srv/a.img /mnt/a ext4 loop,nofail' '/srv/b.img /mnt/b ext4 loop,noauto' '/srv/c /mnt/c none bind' '/srv/swap none swap sw' 'UUID=0a-1b /mnt/d ext4'"},
		{name: "a volume leaves fstab", setUp: "systemctl stop postgresql@15-main; disk /var/lib/postgresql", twin: "add /etc/fstab '/srv/disk /var/lib/postgresql none bind'",
			fault: "sed -i '/disk/s/^/#/' /etc/fstab; systemctl daemon-reload", names: "no longer in /etc/fstab", reboots: true, refusesReboot: true},
	}},
	{"redis", redis, []trial{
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
	}},
	{"mariadb", mariadb, []trial{
		{name: "an unknown option", twin: "cnf loose-nothing=1 skip-host-cache innodb_file_format=barracuda max_connectio=151 key_buffer=128M", fault: "cnf connection_limit=500", names: "neither the server"},
		{name: "a mistyped option", twin: "cnf loose-max_conections=1", fault: "cnf max_conections=500", names: "Write max_connections", certain: true},
		{name: "an invalid value", twin: "cnf binlog_format=mixed", fault: "cnf binlog_format=rows", names: "invalid value for binlog_format"},
		{name: "an edit", twin: "my 'set global max_connections=500, global max_allowed_packet=67108864'; cnf max-connections=500 max_allowed_packet=64M", fault: "cnf max_connections=20",
			names: "max_connections", state: "my 'select @@max_connections'"},
		{name: "a removed line", setUp: "cnf wait_timeout=60 net_retry_count=10", twin: "sed -i /net_retry/d $MF", fault: "sed -i /wait_timeout/d $MF", names: "wait_timeout", state: "my 'select @@wait_timeout'"},
		{name: "an unreadable option file", setUp: "cnf wait_timeout=60", twin: "chown root:mysql $MF; chmod 640 $MF", fault: "chmod 600 $MF", names: "may not read", state: "my 'select @@wait_timeout'"},
		{name: "tmpdir", setUp: "install -d -o mysql /srv/tmp; cnf tmpdir=/srv/tmp", twin: "rm -r /srv/tmp; install -d -m 1777 /srv/tmp", fault: "chmod 755 /srv/tmp", names: "tmpdir", certain: true},
		{name: "the key", setUp: mariaTLS, twin: "chmod 644 /etc/tls/a.key", fault: "rm /etc/tls/a.key", names: "ssl_key", certain: true},
		{name: "a key of another certificate", setUp: mariaTLS, twin: renew, fault: mismatch, names: "does not belong", certain: true},
		{name: "the system tablespace", twin: "touch /var/lib/mysql/notes.txt", fault: "chown root:root /var/lib/mysql/ibdata1", names: "tablespace", certain: true},
		{name: "the redo log", twin: "chgrp root /var/lib/mysql/ib_logfile0", fault: "chown root /var/lib/mysql/ib_logfile0", names: "open for writing"},
		{name: "binary logs", setUp: "cnf log_bin=bin server_id=1", twin: "my 'flush logs'; rm /var/lib/mysql/bin.000001", fault: "rm /var/lib/mysql/bin.0*", names: "binary log"},
		{name: "the directory of the binary logs", setUp: "install -d -o mysql /srv/logs; cnf log_bin=/srv/logs/bin server_id=1", twin: "chmod 700 /srv/logs", fault: "chown -R root /srv/logs",
			names: "log_bin", certain: true},
		{name: "the socket's directory", twin: "chmod 775 /run/mysqld", fault: "chown root /run/mysqld", names: "socket", certain: true},
		{name: "the keys of a plugin", setUp: `add /srv/keys "1;$(openssl rand -hex 32)"; cnf plugin_load_add=file_key_management file_key_management_filename=/srv/keys innodb_encrypt_log=ON`,
			twin: "chown mysql /srv/keys; chmod 400 /srv/keys", fault: "rm /srv/keys", names: "file_key_management_filename"},
		{name: "a drop-in that is reverted", setUp: "install -d -o mysql /home/tmp; cnf tmpdir=/home/tmp; dropin mariadb ProtectHome=no", twin: "dropin etcd Nice=1",
			fault: "systemctl revert -q mariadb", names: "sandbox", certain: true},
		{name: "init_file", setUp: "add /srv/init.sql 'do 1;'; cnf init_file=/srv/init.sql", twin: "add /srv/init.sql 'do 2;'", fault: "rm /srv/init.sql", names: "init_file", certain: true},
		{name: "a port that is taken", twin: "occupy 3310", fault: "cnf port=3310", names: "port 3310", certain: true},
		{name: "a command after the start", twin: "dropin mariadb ExecStartPost=-/srv/none", fault: "rm /etc/mysql/debian-start", names: "ExecStartPost", certain: true},
		{name: "a command before the start", setUp: "cp /bin/true /srv/fetch; dropin mariadb ExecStartPre=/srv/fetch", twin: "cp /bin/echo /srv/fetch", fault: "rm /srv/fetch",
			names: "ExecStartPre", certain: true},
		{name: "a volume from mount", twin: "mkdir /srv/a /srv/b; mount --bind /srv/a /srv/b", fault: "systemctl stop mariadb; disk /var/lib/mysql; systemctl start mariadb", names: "mounted by hand", reboots: true, refusesReboot: true},
	}},
	{"etcd", etcd, []trial{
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
		{name: "data under /tmp", twin: "cp -a /var/lib/etcd/default /tmp/backup", names: "memory file system", reboots: true, refusesReboot: true,
			fault: "systemctl stop etcd; mv /var/lib/etcd/default /tmp/data; add $EF ETCD_DATA_DIR=/tmp/data; systemctl start etcd"},
	}},
	{"mongodb", mongodb, []trial{
		{name: "a tab", twin: `add $GF $'# a\tcomment'`, fault: `add $GF operationProfiling: $'\tslowOpThresholdMs: 50'`, names: "tab", certain: true},
		{name: "an unknown option", twin: "sed -i 's/port: 27017/port: \"27017\"/' $GF", fault: "add $GF '  listen: 127.0.0.1'", names: "does not know"},
		{name: "an empty section", twin: "add $GF replication: '  replSetName:' '#security:'", fault: "sed -i 's/^#security/security/' $GF", names: "with nothing in it", certain: true},
		{name: "a mistyped option", twin: "add $GF '  ipv6: false'", fault: "add $GF '  bindIpp: 127.0.0.1'", names: "Write net.bindIp", certain: true},
		{name: "another data directory", twin: "touch $GF", fault: "install -d -o mongodb /srv/new; sed -i 's|/var/lib/mongodb|/srv/new|' $GF", names: "storage.dbPath", certain: true},
		{name: "the lock's owner", twin: "chgrp -R root /var/lib/mongodb", fault: "chown root /var/lib/mongodb/WiredTiger.lock", names: "WiredTiger.lock", certain: true},
		{name: "the data directory's owner", setUp: `sed -i '/dbPath/a\  syncPeriodSecs: 600' $GF`, // the next checkpoint would end the running server
			twin: "chmod 775 /var/lib/mongodb", fault: "chown root:root /var/lib/mongodb", names: "may not work in", certain: true},
		{name: "the catalog's owner", twin: "touch /var/lib/mongodb/notes.txt", fault: "chown root /var/lib/mongodb/WiredTiger.wt", names: "WiredTiger.wt", certain: true},
		{name: "a socket of root", twin: "touch /tmp/mongodb-27018.sock", fault: "chown root /tmp/mongodb-27017.sock", names: "Unix socket", certain: true},
		{name: "the key file's mode", setUp: "(umask 077; openssl rand -hex 20 >/srv/key); chown mongodb /srv/key; add $GF security: '  keyFile: /srv/key' '  transitionToAuth: true'",
			twin: "chmod 400 /srv/key", fault: "chmod 440 /srv/key", names: "security.keyFile", certain: true},
		{name: "the log's directory", twin: "rm /var/log/mongodb/*", fault: "rm -r /var/log/mongodb", names: "systemLog.path", certain: true},
		{name: "a key of another certificate", setUp: mongoTLS, twin: renew, fault: mismatch, names: "does not belong", certain: true},
		{name: "an expired certificate", setUp: mongoTLS, twin: "expire b", fault: "expire a", names: "expired on", certain: true},
		{name: "an address", setUp: "vip add; add /etc/rc.local 'ip address add 10.99.0.5/32 dev lo'; sed -i 's/bindIp: .*/&,10.99.0.5/' $GF", twin: "vip del; vip add", fault: "vip del",
			names: "10.99.0.5", certain: true},
		{name: "a directory under /run", setUp: "install -d -o mongodb /run/db; add $GF processManagement: '  pidFilePath: /run/db/pid'", twin: "add /etc/tmpfiles.d/db.conf 'd /run/db 0755 mongodb'",
			fault: "rm -r /etc/tmpfiles.d/db.conf /run/db; install -d -o mongodb /run/db; systemctl restart mongod", names: "a reboot removes", reboots: true},
		{name: "ip_nonlocal_bind", setUp: "sysctl -q net.ipv4.ip_nonlocal_bind=1; sed -i 's/bindIp: .*/&,10.99.0.5/' $GF", twin: "add /etc/sysctl.d/db.conf net.ipv4.ip_nonlocal_bind=1",
			fault: "rm /etc/sysctl.d/db.conf", names: "ip_nonlocal_bind", reboots: true},
	}},
	{"sentinel", server{"redis-sentinel", "sed -i 's/ 6379 2$/ 6379 1/' $SF; systemctl enable -q --now redis-server redis-sentinel; until redis-cli pubsub channels | grep -q hello; do sleep 0.1; done", redis.seed,
		"redis-cli -e -p 26379 ping; redis-cli pubsub channels | grep hello; " + redis.read, ""}, []trial{
		{name: "its file", twin: "chmod 600 $SF", fault: "chown root $SF", names: "its Sentinel", reboots: true},
		{name: "its unit", twin: "systemctl reenable -q redis-sentinel", fault: "systemctl disable -q redis-sentinel", names: "its Sentinel", reboots: true, refusesReboot: true},
	}},
}
