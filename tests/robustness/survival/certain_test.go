//go:build outside

package survival

import (
	"strings"
	"testing"

	"github.com/replicante-io/playbooks/tests/wait"
)

// The trials have one path of each kind. This test has the other paths that refuse a stop. Each path is closed to the server's user, or
// is moved away, and is given back after the restart.
func TestEachOtherPathThatRefusesAStopKillsTheStart(t *testing.T) {
	s := siteFor(t)
	const crl = `; cd /etc/tls; touch /srv/index; add /srv/ca.cnf '[ca]' default_ca=own '[own]' database=/srv/index default_md=sha256
		openssl ca -config /srv/ca.cnf -gencrl -crldays 9 -keyfile b.key -cert b.crt -out b.crl`
	for name, c := range map[string]struct {
		server
		setUp, closed, moved string
	}{
		"postgresql": {postgresql, pgTLS + crl + `; add $PC "ssl_ca_file='/etc/tls/b.crt'" "ssl_crl_file='/etc/tls/b.crl'"`,
			"/etc/tls/a.crt /etc/tls/b.crt /etc/tls/b.crl $PD/PG_VERSION $PD/pg_wal $PD/pg_notify $PD/pg_replslot", "/usr/lib/postgresql/15/bin/pg_ctl"},
		"redis": {redis, redisTLS + `; redis-cli config set appendonly yes; sleep 1; add $RF 'appendonly yes' 'tls-ca-cert-file /etc/tls/b.crt'`,
			"/etc/tls/a.crt /etc/tls/b.crt /var/lib/redis/appendonlydir/appendonly.aof.manifest", ""},
		"redis without saves": {server{redis.unit, redis.start, redis.seed, "redis-cli -e echo marker", ""},
			`add $RF 'save ""' 'cluster-enabled yes' 'cluster-require-full-coverage no'; systemctl restart redis-server; redis-cli cluster addslotsrange 0 16383`,
			"/var/lib/redis/dump.rdb /var/lib/redis/nodes.conf", ""},
		"mariadb": {mariadb, mariaTLS + ` log_bin=bin server_id=1 pid_file=/srv/pid/db secure_file_priv=/srv/files innodb_log_group_home_dir=/srv/redo
			systemctl stop mariadb; install -d -o mysql /srv/{pid,files,redo}; mv /var/lib/mysql/ib_logfile0 /srv/redo`,
			"/etc/tls/a.crt /var/lib/mysql/bin.index /srv/pid /srv/redo /var/lib/mysql", "/srv/files"},
		"etcd": {etcd, etcdTLS + " ETCD_TRUSTED_CA_FILE=/etc/tls/b.crt ETCD_LOGGER=zap ETCD_LOG_OUTPUTS=/srv/etcd.log; install -o etcd /dev/null /srv/etcd.log",
			"/etc/tls/a.crt /etc/tls/b.crt /srv/etcd.log /var/lib/etcd/default/member/wal /var/lib/etcd/default", ""},
		"etcd's unit": {etcd, `add /srv/etcd.yml 'data-dir: /var/lib/etcd/default'; add $EF DAEMON_ARGS=--config-file=/srv/etcd.yml; touch /srv/{condition,assertion,credential}; mkdir /srv/{rw,ro,no}
			dropin etcd ReadWritePaths=/srv/rw ReadOnlyPaths=/srv/ro InaccessiblePaths=/srv/no LoadCredential=one:/srv/credential '[Unit]' ConditionPathExists=/srv/condition AssertPathExists=/srv/assertion`,
			"/srv/etcd.yml", "/srv/condition /srv/assertion /srv/credential /srv/rw /srv/ro /srv/no"},
		"mongodb": {mongodb, mongoTLS + crl + `; cp -p b.pem c.pem; cp -p b.crt c.crt; cp -rL /usr/share/zoneinfo /srv/zones; install -o mongodb /dev/null /srv/pid
			sed -i s/a.crt/b.crt/ $GF; add $GF '    clusterFile: /etc/tls/c.pem' '    clusterCAFile: /etc/tls/c.crt' '    CRLFile: /etc/tls/b.crl' \
			processManagement: '  pidFilePath: /srv/pid' '  timeZoneInfo: /srv/zones'`,
			"$GF /etc/tls/a.pem /etc/tls/b.crt /etc/tls/c.pem /etc/tls/c.crt /etc/tls/b.crl /srv/pid /var/log/mongodb/mongod.log", "/srv/zones"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			m := s.start(t, c.server)
			m.do("dropin " + c.unit + " Restart=no '[Unit]' StartLimitIntervalSec=0 '[Service]'\n" + c.setUp)
			try := func(fault, repair string) {
				m.do("systemctl restart " + c.unit)
				wait.For(t, "the server is sound", func() error { _, err := m.try(m.server.read + "; repliagent inspect || [ $? = 1 ]"); return err })
				refused := func() {
					m.do(fault)
					if got := outputOf(m.try("repliagent inspect")); got.exit != 2 {
						t.Errorf("after %s: want a refusal; got %d:\n%s", fault, got.exit, got.text)
					}
				}
				if m.survivesFault(trial{}, refused) {
					t.Errorf("after %s: want the start to fail", fault)
				}
				m.do(repair)
			}
			for path := range strings.FieldsSeq(c.closed) {
				try("getfacl -p "+path+" >/srv/rights; chown root:root "+path+"; chmod 700 "+path, "setfacl --restore /srv/rights")
			}
			for path := range strings.FieldsSeq(c.moved) {
				try("mv "+path+" /srv/away", "mv /srv/away "+path)
			}
		})
	}
}
