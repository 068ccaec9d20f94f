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
	// grave is true if the reboot would cost the data or the machine, which is CRITICAL too.
	grave bool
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
	encrypt  = `openssl pkey -in /etc/tls/a.key -aes128 -passout pass:secret >/srv/key; cp /srv/key /etc/tls/a.key; sleep 6`
	// loseChain installs a renewed certificate without its intermediate.
	loseChain = `cp /etc/tls/leaf.crt /etc/tls/a.crt`
	// moveLibrary puts a library into another directory that the linker knows.
	moveLibrary = `mv /usr/lib/*/liblzf.so* /usr/lib; ldconfig`
)

// group has the trials of one server.
type group struct {
	name string
	server
	trials []trial
}

var trials = []group{postgresqlTrials, redisTrials, mariadbTrials, etcdTrials, mongodbTrials, sentinelTrials}
