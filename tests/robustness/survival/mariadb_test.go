//go:build outside

package survival

var mariadbTrials = group{"mariadb", mariadb, []trial{
	{name: "a certificate without its chain", setUp: mariaTLS + "; chain mysql", twin: "chain mysql", fault: loseChain, names: "intermediate", state: "trusted 3306 -starttls mysql"},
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
	{name: "a volume from mount", twin: "mkdir /srv/a /srv/b; mount --bind /srv/a /srv/b", fault: "systemctl stop mariadb; disk /var/lib/mysql; systemctl start mariadb", names: "mounted by hand", grave: true, reboots: true, refusesReboot: true},
}}
