//go:build outside

package mysql

import (
	"fmt"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/replicante-io/playbooks/internal/agent/driver"
	"github.com/replicante-io/playbooks/internal/agent/machine"
	"github.com/replicante-io/playbooks/internal/agent/needs"
	"github.com/replicante-io/playbooks/record"
	"github.com/replicante-io/playbooks/tests/drivertest"
	"github.com/replicante-io/playbooks/tests/wait"
)

// foresee returns all that the driver says against the next start. The lab has no unit, so it marks the faults that would refuse under one.
func (w *watcher) foresee() string {
	l := w.node.lab
	l.Helper()
	facts := w.sees(healthy)
	pid, err := machine.Listener(w.node.address())
	l.Must(err)
	facts.PID = pid
	p, err := w.Driver.(*mysql).Predict(l.Context(), driver.Restart{Facts: facts})
	l.Must(err)
	var lines []string
	for _, h := range p.Harms {
		lines = append(lines, fmt.Sprintf("%s: %s %s", h.Kind, h.Setting, h.Cause))
	}
	for _, f := range needs.Check(l.Context(), needs.Options{}, p.Needs...).Findings {
		fatal := slices.ContainsFunc(p.Needs[0].Faults, func(o needs.Fault) bool { return o.Fatal && o.Cause == f.Cause }) ||
			slices.ContainsFunc(p.Needs[0].Paths, func(o needs.Path) bool { return o.Fatal && o.What != "" && strings.Contains(f.Cause, o.What) })
		if f.Verdict == needs.Warns || f.Verdict == needs.Refuses {
			lines = append(lines, map[bool]string{true: "fatal: ", false: "warning: "}[fatal]+f.Cause)
		}
	}
	for _, c := range p.Changes {
		lines = append(lines, fmt.Sprintf("change: %s %s %s%s", c.Name, c.Before, c.After, map[bool]string{true: ", unique"}[c.Unique]))
	}
	return strings.Join(lines, "\n")
}

// startCase changes a running server. The fields "setUp" and "options" have lines of its option file, and "shell" runs in its data directory.
type startCase struct {
	only                       string // matches the names of the flavors that have the case
	setUp, sql, options, shell string
	// want begins a line of what the driver says. If it is empty, the driver must be silent, and the server must come back.
	want string
	// probe is a statement that must fail after the restart. Without one, the server or its replication must not start.
	probe string
}

// awaitIdle waits until a replica has begun the relay log that follows its start, and has applied it.
func (n *node) awaitIdle() {
	wait.Until(n.lab, n.Name+" is idle", func() bool {
		s, err := readServer(n.lab.Context(), n.root, "")
		return err == nil && (s.link() == nil || s.link().number("relay_log_pos") > 4 && strings.HasPrefix(s.link()["replica_io_state"], "Waiting for") &&
			strings.Contains(s.link()["replica_sql_running_state"], "read all relay log"))
	})
}

// try runs each case with a real restart, and then puts the server's files back.
func (n *node) try(cases []startCase) {
	l, dir, w := n.lab, filepath.Join(n.lab.Dir, n.Name), n.watch()
	shell := func(script string) { l.Command("sh", "-ec", "cd "+dir+"/data; "+script) }
	follows := func() (bool, bool) {
		s, err := readServer(l.Context(), n.root, "")
		if err != nil {
			return false, !n.Running()
		}
		link := s.link()
		return link == nil || linkFault(link) == nil, link == nil || linkFault(link) == nil || link["replica_io_running"] == "No" || link.number("last_io_errno") != 0
	}
	l.Must(n.Stop())
	shell("cp -a ../data ../my.cnf $(mkdir ../kept; echo ../kept)")
	for _, c := range cases {
		if !regexp.MustCompile(c.only).MatchString(l.name) {
			continue
		}
		shell(fmt.Sprintf("cd ..; rm -r data; cp -a kept/data kept/my.cnf .; mkdir -p more; echo '1;%s' >keys; chmod 644 keys", strings.Repeat("ab", 32)))
		n.addOptions(strings.ReplaceAll(c.setUp, "DIR", dir))
		l.Must(n.Start())
		n.await()
		w.sees(healthy)
		n.awaitIdle()
		if c.sql != "" {
			n.do("SET sql_log_bin = 0; %s; SET sql_log_bin = 1", c.sql)
		}
		if c.options != "" {
			n.addOptions(strings.ReplaceAll(c.options, "DIR", dir))
		}
		shell(c.shell)
		said := w.foresee()
		l.Restart(n.Server)
		var back bool
		wait.Until(l, "the start has ended", func() (ended bool) { back, ended = follows(); return ended })
		if c.probe != "" && back {
			_, err := n.root.ExecContext(l.Context(), c.probe)
			back = err == nil
		}
		if back != (c.want == "") || !strings.Contains("\n"+said, "\n"+c.want) || c.want == "" && strings.Contains("\n"+strings.ReplaceAll(said, "change: innodb_data_file_path", ""), ": ") {
			l.Errorf("%+v: the server is back: %t; the driver has said:\n%s", c, back, said)
		}
		l.Must(n.Stop())
	}
	shell("cd ..; rm -r data; cp -a kept/data kept/my.cnf .")
	l.Must(n.Start())
	n.await()
}

const (
	keyPlugin   = "plugin_load_add=file_key_management\nloose_file_key_management_filename=DIR/keys\n"
	unload      = "sed -i /plugin_load_add/d ../my.cnf"
	withPlugins = "MariaDB$" // the newer MariaDB is installed without its plugins
)

const partitioned = "CREATE TABLE shop.parts (n int PRIMARY KEY) PARTITION BY HASH (n) PARTITIONS 2; INSERT INTO shop.parts VALUES (1), (2); " +
	"FLUSH TABLES shop.parts FOR EXPORT; UNLOCK TABLES" // MySQL opens a new file only to write it

var startCases = []startCase{
	{options: "innodb_page_size=16k\nlower_case_table_names=0\nmax_allowed_packet=1GB\ncharacter_set_server=utf8mb4\ndefault_storage_engine=innodb\ndefault_time_zone=SYSTEM\n" +
		"innodb_data_file_path=ibdata1:10M:autoextend:max:2G\nrelay_log=relay\nlog_bin=./bin\nserver_id=2\nsql_mode=traditional\nlong_query_time=.5\nevent_scheduler=1\n" +
		"collation_server=utf8mb4_bin\nbinlog_expire_logs_seconds=86400\nslow-query-log",
		sql: "SET GLOBAL max_allowed_packet = 1073741824, GLOBAL character_set_server = utf8mb4, GLOBAL collation_server = utf8mb4_bin, GLOBAL sql_mode = 'TRADITIONAL', " +
			"GLOBAL long_query_time = 0.5, GLOBAL event_scheduler = ON, GLOBAL binlog_expire_logs_seconds = 86400, GLOBAL slow_query_log = 1; FLUSH LOGS; DO SLEEP(1)",
		shell: "rm -f bin.000001 aria_log* undo_001 ib_buffer_pool"},
	{only: "MariaDB", options: "hot.key_buffer_size=1M\nloose_binlog_format=mixed\nkey_buffer=128M\nlog_slow_query_time=3\nexpire_logs_days=2\nencrypt_binlog=0\nfeedback_user_info=x",
		sql: "SET GLOBAL long_query_time = 3, GLOBAL binlog_expire_logs_seconds = 172800"},

	{options: "innodb_page_size=8k", want: "against_data: innodb_page_size"},
	{options: "lower_case_table_names=1", sql: "CREATE TABLE shop.Big (n int)", probe: "SELECT * FROM shop.Big", want: "against_data: lower_case_table_names"},
	{options: "innodb_data_file_path=ibdata1:1G:autoextend", want: "against_data: innodb_data_file_path"},
	{options: "innodb_data_file_path=ibdata1:10M:autoextend:max:11M", want: "against_data: innodb_data_file_path"},
	{only: "MariaDB", options: "aria_block_size=16k", want: "against_data: aria_block_size"},
	{only: "MariaDB", options: "skip_innodb", want: "against_data: innodb"},
	{options: "innodb_force_recovery=6", probe: "INSERT INTO shop.written VALUES (1)", want: "stops_writes"},
	{options: "server_id=1", want: "against_members: server_id"},
	{only: "MySQL", shell: "sed -i /gtid_mode/d ../my.cnf", want: "against_members: gtid_mode"},

	{only: "MySQL", shell: "sed -i /enforce_gtid/d ../my.cnf", want: "file_error: enforce_gtid_consistency"},
	{options: "character_set_server=utf8mb4\ncollation_server=latin1_bin", want: "file_error: c"},
	{only: "MariaDB", setUp: "character_set_server=utf8mb4\ncollation_server=utf8mb4_bin", shell: "sed -i s/server=utf8mb4$/server=latin1/ ../my.cnf", want: "file_error: character_set_server"},
	{only: "MariaDB", options: "ssl_ca=DIR/none", want: "warning: the file in ssl_ca"},
	{options: "default_time_zone=Europe/Nowhere", want: "file_error: time_zone"},
	{options: "default_storage_engine=rocksdb", want: "file_error: default_storage_engine"},
	{options: "innodb_temp_data_file_path=ibtmp1:12M:max:5G", want: "file_error: innodb_temp_data_file_path"},
	{only: "MariaDB", options: "innodb_buffer_pool_size=64", want: "file_error: innodb_buffer_pool_size"},
	{only: "MariaDB", options: "innodb_encrypt_tables=ON", want: "file_error: innodb_encrypt_tables"},
	{only: "MySQL", options: "binlog_encryption=ON", want: "file_error: binlog_encryption"},
	{only: "MySQL", sql: "SET PERSIST max_connections = 151", shell: ": >mysqld-auto.cnf", want: "file_error: mysqld-auto.cnf"},
	{options: "max_allowed_packet=1.5G", want: "fatal: "},
	{options: "transaction_isolation=READ_COMMITTED", want: "fatal: "},
	{options: "innodb_additional_mem_pool_size=1M", want: "fatal: "},
	{only: "MariaDB", options: "gtid_mode=ON", want: "fatal: "},
	{only: "MySQL", options: "query_cache_size=0", want: "fatal: "},
	{only: "MySQL", options: "sql_mode=NO_AUTO_CREATE_USER", want: "fatal: "},
	{setUp: "!includedir DIR/more/", shell: "rmdir ../more", want: "fatal: "},

	{only: withPlugins, setUp: "plugin_load_add=server_audit\nserver_audit_logging=OFF", shell: unload, want: "file_error: server_audit"},
	{only: withPlugins, sql: "INSTALL SONAME 'server_audit'; UNINSTALL SONAME 'server_audit'", options: "server_audit_logging=OFF", want: "fatal: "},
	{only: withPlugins, setUp: "plugin_load_add=ha_archive", sql: "CREATE TABLE shop.old (n int) ENGINE=ARCHIVE", shell: unload, probe: "SELECT * FROM shop.old", want: "against_data: archive"},
	{only: withPlugins, setUp: "plugin_load_add=ha_archive", sql: "INSERT INTO mysql.plugin VALUES ('ARCHIVE', 'ha_archive.so')", shell: unload},
	{only: withPlugins, setUp: keyPlugin, sql: "ALTER TABLE shop.written ENCRYPTED=YES", shell: unload, probe: "SELECT * FROM shop.written", want: "against_data: file_key_management"},
	{only: withPlugins, setUp: keyPlugin + "innodb_encrypt_log", shell: "sed -i s/^1/2/ ../keys", want: "fatal: the file in file_key_management_filename"},

	{shell: "rm ibdata1", want: "fatal: InnoDB's system tablespace"},
	{only: "MariaDB", shell: "rm ib_logfile0", want: "fatal: InnoDB's redo log"},
	{only: "MariaDB", shell: ": >ib_logfile0", want: "fatal: InnoDB's redo log has been emptied"},
	{only: "MariaDB 11", shell: "rm undo002", want: "fatal: an undo tablespace"},
	{only: "MariaDB", shell: "chown root: aria_log.00000001", want: "fatal: the user"},
	{only: "MariaDB", shell: "rm mysql/global_priv.MAD", want: "fatal: the file mysql/global_priv.MAD"},
	{sql: "SELECT * FROM shop.written", shell: "rm shop/written.ibd", probe: "SELECT * FROM shop.written", want: "fatal: the file of a table"},
	{sql: partitioned, shell: "rm shop/parts#?#p1.ibd", probe: "SELECT * FROM shop.parts", want: "fatal: the file of a table"},
	{sql: partitioned + "; TRUNCATE shop.parts; ALTER TABLE shop.parts COALESCE PARTITION 1; ALTER TABLE shop.written FORCE; DROP TABLE shop.parts"},
	{only: "MySQL", shell: "rm mysql.ibd", want: "fatal: the data dictionary"},
	{shell: "rm bin.0*", want: "fatal: the last binary log"},
	{shell: "rm relay.0*", want: "cannot_follow: relay_log The relay log that it is applying"},
	{shell: "rm relay.index", want: "cannot_follow: relay_log The index"},
	{shell: ": >relay.index", want: "cannot_follow: relay_log The index of its relay logs lacks"},
	{options: "relay_log=other", want: "cannot_follow: relay_log An edit"},
	{options: "skip_slave_start", want: "warning: after a crash, its replication would stay stopped"},
	{only: "MariaDB", shell: "rm master.info", probe: "START SLAVE", want: "cannot_follow: relay_log The file master.info"},
}

func TestAReplicaComesBackExactlyIfTheDriverIsSilent(t *testing.T) {
	t.Parallel()
	test := func(in *drivertest.Lab, f flavor) {
		l := replicated(in, f, true, "", "read_only")
		l.nodes[0].do("GRANT PROCESS ON *.* TO replicante; GRANT SELECT ON mysql.plugin TO replicante; GRANT SELECT ON shop.* TO replicante")
		l.nodes[1].watch().sees(healthy, "lag=0")
		l.nodes[1].try(startCases)
	}
	eachFlavor(t, test)
	t.Run("MariaDB 11.8", func(t *testing.T) {
		t.Parallel()
		test(drivertest.NewLab(t), newerMariaDB(t))
	})
}

func TestASourceIsRefusedIfItsReplicaCouldNotFollow(t *testing.T) {
	t.Parallel()
	eachFlavor(t, func(in *drivertest.Lab, f flavor) {
		l := replicated(in, f, false, "", "read_only")
		n, w := l.nodes[0], l.nodes[0].watch()
		var original string
		n.editFile(func(old string) string { original = old; return old })
		for lines, want := range map[string]string{"server_id=2": "against_members: server_id", "server_id=9": "change: server_id 1 9, unique", "skip_log_bin": "against_members: log_bin",
			"skip_networking": "against_members: skip_networking", "port=1": "against_members: port", "log_bin=other": "against_members: log_bin",
			"read_only": "warning: after a crash, it would start read-only"} {
			n.editFile(func(string) string { return original + lines + "\n" })
			if got := w.foresee(); !strings.HasPrefix(got, want) {
				l.Errorf("with %s: want %q; got %s", lines, want, got)
			}
		}
		n.editFile(func(string) string { return original + "log_bin=other\n" })
		l.Restart(n.Server)
		l.nodes[1].watch().sees("the source cannot send its binary log")
	})
}

func TestAGaleraNodeComesBackExactlyIfTheDriverIsSilent(t *testing.T) {
	t.Parallel()
	l := clustered(drivertest.NewLab(t), 2, "")
	l.nodes[1].try([]startCase{
		{options: "wsrep_cluster_name=shop\nbinlog_format=row"},
		{options: "binlog_format=mixed", want: "file_error: binlog_format"},
		{options: "wsrep_provider=/none.so", want: "warning: the file in wsrep_provider"},
		{shell: "sed -i s/gcache.size/gcache.sise/ ../my.cnf", want: "file_error: wsrep_provider_options"},
		{shell: "chown root: galera.cache", want: "fatal: "},
		{options: "wsrep_cluster_name=Shop", shell: "sed -i s/PT3M/PT5S/ ../my.cnf", want: "against_members: wsrep_cluster_name It would start with wsrep_cluster_name Shop in place of shop"},
		{shell: fmt.Sprintf("sed -i 's#PT3M#PT5S;socket.ssl_key=%s;socket.ssl_cert=%s#' ../my.cnf", l.TLS.KeyFile, l.TLS.CertFile), want: "against_members: socket.ssl"},
	})
}

func TestAGaleraNodeWarnsOfASmallCacheAndNeedsAPersonOnceItIsVotedOut(t *testing.T) {
	t.Parallel()
	l := clustered(drivertest.NewLab(t), 3, "")
	first, last, w := l.nodes[0], l.nodes[2], l.nodes[2].watch()
	first.do("CREATE TABLE shop.large (n int AUTO_INCREMENT PRIMARY KEY, v longblob)")
	if risk := w.sees(healthy).Cause(record.ObstacleRisk); risk != "" {
		t.Errorf("want no risk while the cache has all writes; got %s", risk)
	}
	wait.Until(t, "the driver warns of the cache", func() bool {
		first.do("INSERT INTO shop.large (v) VALUES (REPEAT('x', 3000000))")
		return strings.Contains(w.sees().Cause(record.ObstacleRisk), "gcache.size")
	})
	last.do("SET wsrep_on = OFF; INSERT INTO shop.written VALUES (1); SET wsrep_on = ON")
	first.do("INSERT INTO shop.written VALUES (1)")
	if f := w.sees("its data differs", "unsafe=()"); !f.Reasons[0].NeedsPerson() {
		t.Errorf("want a reason that needs a person; got %+v", f.Reasons)
	}
}
