//go:build outside

package mysql

import (
	"context"
	"database/sql"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	gomysql "github.com/go-sql-driver/mysql"

	"github.com/replicante-io/playbooks/internal/agent/driver"
	"github.com/replicante-io/playbooks/tests/drivertest"
	"github.com/replicante-io/playbooks/tests/testenv"
	"github.com/replicante-io/playbooks/tests/wait"
)

func TestMain(m *testing.M) { drivertest.Main(m) }

// flavor is a server program: MariaDB, or a version of MySQL.
type flavor struct {
	name, program string
	maria         bool
}

func mariaDB(t *testing.T) flavor {
	return flavor{"MariaDB", testenv.Program(t, "galera", "/usr/sbin/mariadbd"), true}
}

func newerMariaDB(t *testing.T) flavor {
	return flavor{"MariaDB 11.8", testenv.Program(t, "mysql", "/usr/local/lib/datastores/mariadb-11.8/usr/sbin/mariadbd"), true}
}

func mySQL(t *testing.T, version string) flavor {
	return flavor{"MySQL " + version, testenv.Program(t, "mysql", "/usr/local/lib/datastores/mysql-server-"+version+"/bin/mysqld"), false}
}

func (f flavor) choose(maria, mysql string) string {
	if f.maria {
		return maria
	}
	return mysql
}

// lab is a group of servers. Its own clients do not use the driver.
type lab struct {
	*drivertest.Lab
	flavor
	galera bool
	group  []string // the addresses for Galera's group communication
	nodes  []*node
	turn   atomic.Int64
}

// node is a server with two clients: an administrator and an application. The read_only setting blocks only the application.
type node struct {
	*drivertest.Server
	lab       *lab
	port      int
	root, app *sql.DB
}

func (n *node) address() string { return fmt.Sprintf("127.0.0.1:%d", n.port) }

func (l *lab) connect(user, password, address string) *sql.DB {
	c := gomysql.NewConfig()
	c.User, c.Passwd, c.Net, c.Addr, c.MultiStatements, c.Logger = user, password, driver.Network(address), address, true, &gomysql.NopLogger{}
	if c.Net == "tcp" {
		c.TLS = l.ClientTLS()
	}
	connector, err := gomysql.NewConnector(c)
	l.Must(err)
	client := sql.OpenDB(connector)
	l.Cleanup(func() { _ = client.Close() })
	return client
}

const roleFileMark, roleFileName = "# role file\n", "conf.d/primary.cnf"

// add starts a server with these settings in its config file. ADDRESS in the settings stands for the server's own address.
// Settings after roleFileMark go into a second file, which the server reads last. If wrap is not nil, it rewrites the server's command line.
func (l *lab) add(settings string, wrap func(command []string) []string) *node {
	n := &node{lab: l, port: l.Port()}
	name := "db-" + strconv.Itoa(len(l.nodes)+1)
	dir := filepath.Join(l.Dir, name)
	base := fmt.Sprintf("[mysqld]\ndatadir=%[1]s/data\ntmpdir=%[1]s\nsocket=%[1]s/sock\ninnodb_buffer_pool_size=32M\ninnodb_use_native_aio=OFF\n"+
		"innodb_flush_log_at_trx_commit=2\nsync_binlog=0\nevent_scheduler=OFF\n%s\n", dir,
		l.choose("innodb_log_file_size=8M", "innodb_redo_log_capacity=8M\nmysqlx=OFF\ninnodb_doublewrite=OFF"))
	home := filepath.Dir(filepath.Dir(l.program))
	base += l.choose("basedir="+home+"\n", "")
	if first, last, found := strings.Cut(settings, roleFileMark); found {
		settings = first + "!includedir " + dir + "/conf.d"
		l.WriteFile(name+"/conf.d/README", "")
		if last != "" {
			l.WriteFile(name+"/"+roleFileName, "[mysqld]\n"+last)
		}
	}
	file := "--defaults-file=" + l.WriteFile(name+"/my.cnf", base)
	l.Own(dir)
	l.Seed(l.program, dir+"/data", func() {
		if l.maria {
			l.Command(l.Unprivileged(home+"/bin/mariadb-install-db", file, "--auth-root-authentication-method=normal", "--skip-test-db")...)
		} else {
			l.Command(l.Unprivileged(l.program, file, "--initialize-insecure")...)
			l.Must(os.Remove(dir + "/data/auto.cnf")) // each copy needs its own server_uuid
		}
	})
	l.WriteFile(name+"/my.cnf", base+fmt.Sprintf("server_id=%d\nbind_address=127.0.0.1\nport=%d\nskip_name_resolve\nssl_ca=%s\nssl_cert=%s\nssl_key=%s\n"+
		"require_secure_transport=ON\n%s\n", len(l.nodes)+1, n.port, l.TLS.CAFile, l.TLS.CertFile, l.TLS.KeyFile, strings.ReplaceAll(settings, "ADDRESS", n.address())))
	command := []string{l.program, file}
	if wrap != nil {
		command = wrap(command)
	}
	n.Server = l.Server(&drivertest.Server{Name: name, Command: l.Unprivileged(command...),
		Datastore: fmt.Sprintf("driver: mysql, address: '%s', user: replicante, %s", n.address(), l.Secured())})
	n.root, n.app = l.connect("root", "", dir+"/sock"), l.connect("app", "app-password", n.address())
	l.nodes = append(l.nodes, n)
	n.await()
	return n
}

func (n *node) await() {
	n.lab.Helper()
	wait.For(n.lab, n.Name+" answers", func() error { return n.root.PingContext(n.lab.Context()) })
}

func (n *node) do(statements string, args ...any) {
	n.lab.Helper()
	ctx, cancel := context.WithTimeout(n.lab.Context(), 5*time.Minute) // a statement that hangs must not use up the time of the other tests
	defer cancel()
	_, err := n.root.ExecContext(ctx, fmt.Sprintf(statements, args...))
	n.lab.Must(err)
}

// status returns a counter of the server, or "" if it does not answer.
func (n *node) status(ctx context.Context, name string) (value string) {
	_ = n.root.QueryRowContext(ctx, "SHOW GLOBAL STATUS LIKE '"+name+"'").Scan(&name, &value)
	return value
}

func (n *node) writable(ctx context.Context) bool {
	var readOnly string
	return n.root.QueryRowContext(ctx, "SELECT @@read_only").Scan(&readOnly) == nil && (readOnly == "0" || readOnly == "OFF")
}

// hold runs statements in a session that lasts until release() is called.
func (n *node) hold(statements string) (release func()) {
	n.lab.Helper()
	client := n.lab.connect("root", "", filepath.Join(n.lab.Dir, n.Name, "sock"))
	_, err := client.ExecContext(n.lab.Context(), statements)
	n.lab.Must(err)
	return func() { _ = client.Close() }
}

// createSchema creates the table and the users. The driver's user gets only the given rights.
func (n *node) createSchema(rights string) {
	n.do("%s", strings.ReplaceAll("CREATE USER ACCOUNT IDENTIFIED BY '"+drivertest.Password+"';"+rights, "ACCOUNT", "replicante")+
		"CREATE DATABASE shop; CREATE TABLE shop.written (n int PRIMARY KEY); CREATE USER app IDENTIFIED BY 'app-password'; GRANT INSERT ON shop.* TO app")
}

const createCopier = "CREATE USER copier IDENTIFIED BY 'copier-password'; GRANT REPLICATION SLAVE ON *.* TO copier"

// follow makes the server a replica. The channel argument names the replication connection, and may be "".
func (n *node) follow(source *node, gtid bool, channel string) {
	options := fmt.Sprintf("MASTER_HOST='127.0.0.1', MASTER_PORT=%d, MASTER_USER='copier', MASTER_PASSWORD='copier-password', MASTER_SSL=1, MASTER_CONNECT_RETRY=1", source.port)
	if n.lab.maria {
		n.do("CHANGE MASTER '%s' TO %s, MASTER_USE_GTID=%s; START SLAVE '%[1]s'", channel, options, map[bool]string{true: "slave_pos", false: "no"}[gtid])
		return
	}
	n.do("CHANGE REPLICATION SOURCE TO %[2]s, SOURCE_RETRY_COUNT=1000, SOURCE_AUTO_POSITION=%[3]d FOR CHANNEL '%[1]s'; START REPLICA FOR CHANNEL '%[1]s'",
		channel, strings.ReplaceAll(options, "MASTER", "SOURCE"), map[bool]int{true: 1}[gtid])
}

// semiSync returns the config file lines that enable semi-synchronous replication on a primary and on a replica.
func (f flavor) semiSync(timeout time.Duration) (primary, replica string) {
	return fmt.Sprintf(f.choose("rpl_semi_sync_master_enabled=ON\nrpl_semi_sync_master_timeout=%d\n",
			"plugin_load_add=semisync_source.so\nrpl_semi_sync_source_enabled=ON\nrpl_semi_sync_source_timeout=%d\n"), timeout.Milliseconds()),
		f.choose("rpl_semi_sync_slave_enabled=ON\n", "plugin_load_add=semisync_replica.so\nrpl_semi_sync_replica_enabled=ON\n")
}

// replicated starts a primary and its replicas. The arguments "primary" and "replicas" hold each server's config file lines.
func replicated(in *drivertest.Lab, f flavor, gtid bool, primary string, replicas ...string) *lab {
	l := &lab{Lab: in, flavor: f}
	common := "log_bin=bin\nrelay_log=relay\n" + f.choose("log_slave_updates\n", "")
	if gtid && !f.maria {
		common += "gtid_mode=ON\nenforce_gtid_consistency=ON\n"
	}
	first := l.add(common+primary, nil)
	first.Datastore += ", primary: in_place"
	first.Revive = func() {
		first.await()
		first.do("SET GLOBAL read_only = OFF")
	}
	first.Revive()
	for _, settings := range replicas {
		l.add(common+settings, nil)
	}
	if strings.Contains(primary, "read_only") && !strings.Contains(primary, roleFileMark) || regexp.MustCompile(`skip_\w+_start`).MatchString(strings.Join(replicas, "")) {
		for _, n := range l.nodes {
			n.Datastore += ", accept: [" + acceptPassiveStart + "]"
		}
	}
	// No commit can be acknowledged until the replication user exists. So create the user on each server, without binary logging.
	for _, n := range l.nodes {
		n.do(f.choose("%s", "SET @was = @@super_read_only; SET GLOBAL super_read_only = OFF; %s; SET GLOBAL super_read_only = @was"),
			"SET sql_log_bin = 0; "+createCopier+"; SET sql_log_bin = 1")
	}
	for _, n := range l.nodes[1:] {
		n.follow(first, gtid, "")
	}
	// Wait for the replicas first. CREATE USER blocks logins while it waits for an acknowledgement, so a late replica would deadlock.
	wait.Until(l, "all replicas are connected", func() bool {
		connected := 0
		l.Must(first.root.QueryRowContext(l.Context(), "SELECT count(*) FROM information_schema.processlist WHERE command LIKE 'Binlog Dump%'").Scan(&connected))
		return connected == len(replicas)
	})
	first.createSchema(f.choose(mariaRights, mysqlRights))
	for _, n := range l.nodes[1:] {
		wait.For(l, n.Name+" has all users", func() error {
			_, err := n.root.ExecContext(l.Context(), "SHOW GRANTS FOR app")
			return err
		})
	}
	return l
}

// clustered starts a Galera cluster. State transfers block while a file named "gate" exists in the lab's directory.
func clustered(in *drivertest.Lab, size int, settings string) *lab {
	l := &lab{Lab: in, flavor: mariaDB(in.T), galera: true}
	l.Must(os.Chmod(l.WriteFile("bin/rsync", fmt.Sprintf("#!/bin/sh\ncase $* in *rsync://*) while [ -e %s/gate ]; do touch %[1]s/db-1/gated; sleep 0.2; done; esac\nexec %[2]s \"$@\"\n",
		l.Dir, testenv.Program(in, "galera", "rsync"))), 0o755))
	for range size {
		l.group = append(l.group, fmt.Sprintf("127.0.0.1:%d", l.Port()))
	}
	for i, address := range l.group {
		// Like Debian's systemd unit, the wrapper recovers the Galera position after a crash.
		// It bootstraps the cluster only at the first start of the first node.
		// MariaDB puts "/usr//bin" at the front of PATH unless PATH contains that spelling, which would bypass the gate.
		n := l.add(fmt.Sprintf("binlog_format=ROW\nwsrep_on=ON\nwsrep_provider=/usr/lib/galera/libgalera_smm.so\nwsrep_cluster_name=shop\nwsrep_sync_wait=1\n"+
			"wsrep_node_incoming_address=ADDRESS\n"+
			"wsrep_cluster_address=gcomm://%s\nwsrep_node_name=db-%d\nwsrep_node_address=%s\nwsrep_sst_method=rsync\nwsrep_sst_receive_address=127.0.0.1:%d\n"+
			"wsrep_provider_options='gmcast.listen_addr=tcp://%[3]s;ist.recv_addr=127.0.0.1:%[5]d;gcache.size=16M;gmcast.peer_timeout=PT10S;"+
			"evs.suspect_timeout=PT10S;evs.inactive_timeout=PT30S;pc.wait_prim_timeout=PT3M'\n%s\n[sst]\nssl-mode=DISABLED", strings.Join(l.group, ","), i+1, address, l.Port(), l.Port(), settings),
			func(command []string) []string {
				return append([]string{"sh", "-c", `state=${1#*=}; state=${state%/*}/data/grastate.dat PATH=${state%/db-*}/bin:$PATH:/usr//bin/
					if [ ! -e "$state" ]; then case $state in */db-1/*) exec "$0" "$1" --wsrep-new-cluster; esac
					elif grep -q 'seqno: *-1' "$state"; then
						exec "$0" "$1" "--wsrep-start-position=$("$0" "$1" --wsrep-recover 2>&1 | sed -n 's/.*Recovered position: *\([^,]*\).*/\1/p')"
					fi
					exec "$0" "$@"`}, command...)
			})
		l.awaitSynced()
		if i == 0 {
			n.createSchema(galeraRights + createCopier + ";")
		}
	}
	return l
}

func (l *lab) awaitSynced() {
	for _, n := range l.nodes {
		wait.Until(l, n.Name+" is synced", func() bool { return n.status(l.Context(), "wsrep_local_state_comment") == "Synced" })
	}
}

// Write uses the nodes of a Galera cluster in turn. With replication, it tries a replica after the primary has failed.
// A replica that was wrongly left writable therefore shows up as lost writes.
func (l *lab) Write(ctx context.Context, n int) error {
	_, err := l.nodes[int(l.turn.Load())%len(l.nodes)].app.ExecContext(ctx, fmt.Sprintf("INSERT INTO shop.written VALUES (%d)", n))
	if l.galera || err != nil && l.turn.Load() == 0 {
		l.turn.Add(1)
	} else if err != nil {
		l.turn.Store(0)
	}
	return err
}

// Written returns the numbers on the first server. It fails until every server has the same number of rows.
func (l *lab) Written(ctx context.Context) (stored map[int]bool, err error) {
	for _, n := range l.nodes {
		rows, err := (&server{client: n.root}).query(ctx, "SELECT n FROM shop.written")
		if err != nil {
			return nil, err
		}
		if stored == nil {
			stored = map[int]bool{}
			for _, row := range rows {
				stored[int(row.number("n"))] = true
			}
		}
		if len(rows) != len(stored) {
			return nil, fmt.Errorf("%s has %d rows, and the first server has %d", n.Name, len(rows), len(stored))
		}
	}
	return stored, nil
}

func (l *lab) Primaries(ctx context.Context) (primaries []*drivertest.Server) {
	for _, n := range l.nodes {
		if n.writable(ctx) && (!l.galera || primaries == nil) {
			primaries = append(primaries, n.Server)
		}
	}
	return primaries
}

func (l *lab) Elections(context.Context) (int, error) { return 0, nil }

// Lag locks the table, so the replica still receives and acknowledges transactions, but cannot apply them.
func (l *lab) Lag(replica *drivertest.Server) func() {
	n := l.nodes[slices.IndexFunc(l.nodes, func(n *node) bool { return n.Server == replica })]
	if l.galera {
		return n.hold("FLUSH TABLES WITH READ LOCK")
	}
	return n.hold("LOCK TABLES shop.written READ")
}

func (l *lab) Paused(context.Context) error { return nil }

// watcher runs a driver without an agent, and stores the driver's notes.
type watcher struct {
	driver.Driver
	node  *node
	notes sync.Map
}

func (n *node) watch() *watcher {
	d, err := Kind.Open(driver.Config{Login: driver.Login{Address: n.address(), User: "replicante", Password: drivertest.Password},
		TLS: n.lab.ClientTLS(), MaxLag: time.Second})
	n.lab.Must(err)
	n.lab.Cleanup(d.Close)
	return &watcher{Driver: d, node: n}
}

func (w *watcher) Get(key string) string {
	value, _ := w.notes.Load(key)
	text, _ := value.(string)
	return text
}

func (w *watcher) Set(key, value string) error {
	w.notes.Store(key, value)
	return nil
}

// sees repeats the status check until the output of describe() contains all the texts, and returns the facts.
func (w *watcher) sees(texts ...string) (f driver.Facts) {
	w.node.lab.Helper()
	wait.For(w.node.lab, fmt.Sprintf("the driver of %s sees %q", w.node.Name, texts), func() (err error) {
		ctx, cancel := context.WithTimeout(w.node.lab.Context(), 4*time.Second)
		defer cancel()
		if f, err = w.Status(ctx); err != nil {
			return err
		}
		if slices.ContainsFunc(texts, func(text string) bool { return !strings.Contains(describe(f), text) }) {
			time.Sleep(100 * time.Millisecond) // this sleep only saves CPU time
			return fmt.Errorf("it sees %s", describe(f))
		}
		return nil
	})
	return f
}

// describe() prints these texts for a healthy node, and for a node that is safe to stop without downtime.
const (
	healthy = "status=HEALTHY"
	spare   = "unsafe=() downtime=()"
)

func describe(f driver.Facts) string {
	lag := "absent"
	if len(f.Shards) > 0 && f.Shards[0].Lag != nil {
		lag = fmt.Sprint(f.Shards[0].Lag.Value)
	}
	return fmt.Sprintf("status=%s reason=(%s) role=%s lag=%s unsafe=(%s) downtime=(%s) unsupported=(%s) writes=%v work=%v lasting=%v",
		f.Status, f.Reason, f.Role, lag, f.UnsafeToStop(), f.Cause(driver.Downtime), f.Cause(driver.Unsupported), f.Writes, f.OtherWork(), f.Lasting)
}

// restart prepares the server and restarts it. It runs the callback while the server is down.
func (w *watcher) restart(meanwhile func()) {
	l := w.node.lab
	l.Helper()
	before := w.sees().StartID
	l.Must(w.Prepare(l.Context(), w))
	l.Must(w.node.Stop())
	meanwhile()
	l.Must(w.node.Start())
	w.node.await()
	if w.sees().StartID == before {
		l.Fatal("want another start id after a restart")
	}
}

// followAdvice runs the statement that a text advises. The pattern finds the statement after the word "run".
func (n *node) followAdvice(pattern string, advice any) {
	n.lab.Helper()
	found := regexp.MustCompile(`run (` + pattern + `)`).FindStringSubmatch(fmt.Sprintf("%+v", advice))
	if found == nil {
		n.lab.Fatalf("want the advice to run %s; got %+v", pattern, advice)
	}
	n.do("%s", found[1])
}

// finish calls Finish, and expects an error that contains the given text. If the text is empty, it expects success.
func (w *watcher) finish(text string) {
	l := w.node.lab
	l.Helper()
	ctx, cancel := context.WithTimeout(l.Context(), 4*time.Second)
	defer cancel()
	if err := w.Finish(ctx, w); (err == nil) != (text == "") || !strings.Contains(fmt.Sprint(err), text) {
		l.Fatalf("want Finish to say %q; got %v", text, err)
	}
	if text == "" { // as the agent does
		w.notes.Delete(noteBefore)
	}
}
