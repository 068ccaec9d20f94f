//go:build outside

package patroni

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/jackc/pgx/v5/pgconn"

	"github.com/replicante-io/playbooks/tests/drivertest"
	"github.com/replicante-io/playbooks/tests/testenv"
	"github.com/replicante-io/playbooks/tests/wait"
)

func TestMain(m *testing.M) { drivertest.Main(m) }

const adminPassword = "admin-password"

// program returns the path of Patroni 3 (from Debian) or Patroni 4.
func program(t *testing.T, major int) string {
	if major == 3 {
		return testenv.Program(t, "patroni", "/usr/bin/patroni")
	}
	return testenv.Program(t, "patroni-4", "/usr/local/lib/datastores/patroni-4/bin/patroni")
}

// lab is a Patroni cluster with its etcd. The lab's clients do not use the driver.
type lab struct {
	*drivertest.Lab
	patroni, programs string
	store             *drivertest.Server
	consumer          *drivertest.Server // see addConsumer
	storeAddress      string
	scope, settings   string
	http              *http.Client
	members           []*node
	writeTo           atomic.Int32 // the member that has acknowledged the last write
}

type node struct {
	*drivertest.Server
	lab       *lab
	api, data string
	port      int
	idle      chan *pgconn.PgConn
}

// newLab starts one member for each element of tags, with those tags. The first member is the leader. The argument "settings"
// contains entries for Patroni's dynamic configuration, each preceded by a comma.
func newLab(in *drivertest.Lab, major int, settings string, tags ...string) *lab {
	l := &lab{Lab: in, patroni: program(in.T, major), scope: "orders", settings: settings, storeAddress: fmt.Sprintf("127.0.0.1:%d", in.Port()),
		http: &http.Client{Transport: &http.Transport{TLSClientConfig: in.ClientTLS()}, Timeout: time.Minute}}
	found, _ := filepath.Glob("/usr/lib/postgresql/*/bin/postgres")
	if len(found) == 0 {
		testenv.Absent(in, "postgresql", "Debian's PostgreSQL is not installed")
	}
	l.programs = filepath.Dir(found[len(found)-1])
	peer := fmt.Sprintf("http://127.0.0.1:%d", l.Port())
	l.store = l.Server(&drivertest.Server{Name: "store", Command: []string{testenv.Program(in, "etcd", "etcd"), "--data-dir", l.Dir + "/store",
		"--listen-client-urls", "http://" + l.storeAddress, "--advertise-client-urls", "http://" + l.storeAddress,
		"--listen-peer-urls", peer, "--initial-advertise-peer-urls", peer, "--initial-cluster", "default=" + peer}})
	first := l.add(tags[0])
	first.awaitAPI("/primary")
	first.sql("SET LOCAL synchronous_commit = local; CREATE TABLE written (n int)")
	for _, its := range tags[1:] {
		l.add(its)
	}
	for _, n := range l.members[1:] {
		n.awaitAPI("/replica")
	}
	return l
}

func (l *lab) add(tags string) *node {
	name := "pg-" + strconv.Itoa(len(l.members)+1)
	n := &node{lab: l, api: fmt.Sprintf("127.0.0.1:%d", l.Port()), port: l.Port(), data: filepath.Join(l.Dir, name, "data"), idle: make(chan *pgconn.PgConn, 2)}
	file := l.WriteFile(name+"/patroni.yml", strings.NewReplacer("NAME", name, "API", n.api, "PORT", strconv.Itoa(n.port), "DATA", n.data,
		"SCOPE", l.scope, "STORE", l.storeAddress, "SETTINGS", l.settings, "TAGS", tags, "PROGRAMS", l.programs, "ADMIN", adminPassword,
		"SECRET", drivertest.Password, "CERT", l.TLS.CertFile, "KEY", l.TLS.KeyFile, "ROOTS", l.TLS.CAFile).Replace(`
scope: SCOPE
name: NAME
tags: {TAGS}
restapi: {listen: "API", connect_address: "API", certfile: CERT, keyfile: KEY, cafile: ROOTS, verify_client: required,
  authentication: {username: patroni, password: "SECRET"}}
ctl: {cacert: ROOTS, certfile: CERT, keyfile: KEY}
etcd3: {hosts: "STORE"}
watchdog: {mode: "off"}
bootstrap:
  dcs: {ttl: 20, loop_wait: 2, retry_timeout: 9, postgresql: {use_pg_rewind: true} SETTINGS}
  initdb: [data-checksums, no-sync, {locale: C}]
postgresql:
  listen: 127.0.0.1:PORT
  connect_address: 127.0.0.1:PORT
  data_dir: DATA
  bin_dir: PROGRAMS
  pgpass: DATA.pgpass
  basebackup: [no-sync, {checkpoint: fast}]
  pg_hba: ["hostssl all,replication all 127.0.0.1/32 scram-sha-256"]
  authentication: {superuser: {username: postgres, password: ADMIN}, replication: {username: replicator, password: ADMIN}}
  parameters: {unix_socket_directories: "", shared_buffers: 8MB, fsync: "off", autovacuum: "off", wal_retrieve_retry_interval: 500ms,
    ssl: "on", ssl_cert_file: CERT, ssl_key_file: KEY}
`))
	l.Own(filepath.Dir(file))
	n.Server = l.Server(&drivertest.Server{Name: name, Command: l.Unprivileged(l.patroni, file), Env: []string{"HOME=" + filepath.Dir(file)},
		OwnRestart: true, Daemon: n.postmaster, Datastore: fmt.Sprintf("driver: patroni, address: '%s', user: patroni, %s", n.api, l.Secured())})
	l.members = append(l.members, n)
	return n
}

// postmaster returns the PID of PostgreSQL, or 0.
func (n *node) postmaster() int {
	text, _ := os.ReadFile(n.data + "/postmaster.pid")
	first, _, _ := strings.Cut(string(text), "\n")
	if folder, _ := os.Readlink("/proc/" + first + "/cwd"); folder != n.data {
		return 0
	}
	pid, _ := strconv.Atoi(first)
	return pid
}

func (n *node) call(ctx context.Context, method, path, body string) (string, error) {
	request, err := http.NewRequestWithContext(ctx, method, "https://"+n.api+path, strings.NewReader(body))
	if err != nil {
		return "", err
	}
	request.SetBasicAuth("patroni", drivertest.Password)
	answer, err := n.lab.http.Do(request)
	if err != nil {
		return "", err
	}
	defer answer.Body.Close()
	text, err := io.ReadAll(answer.Body)
	if answer.StatusCode/100 != 2 {
		return "", fmt.Errorf("%s: %s", answer.Status, text)
	}
	return string(text), err
}

func (n *node) command(method, path, body string) {
	n.lab.Helper()
	_, err := n.call(n.lab.Context(), method, path, body)
	n.lab.Must(err)
}

func (n *node) awaitAPI(path string) {
	n.lab.Helper()
	wait.For(n.lab, n.Name+" passes "+path, func() error {
		time.Sleep(200 * time.Millisecond) // this sleep only saves CPU time
		_, err := n.call(n.lab.Context(), http.MethodGet, path, "")
		return err
	})
}

func (n *node) query(ctx context.Context, statement string) (value string, err error) {
	var conn *pgconn.PgConn
	select {
	case conn = <-n.idle:
	default:
		conn, err = pgconn.Connect(ctx, fmt.Sprintf("host=127.0.0.1 port=%d user=postgres dbname=postgres sslmode=require password=%s", n.port, adminPassword))
		if err != nil {
			return "", err
		}
	}
	results, err := conn.Exec(ctx, statement).ReadAll()
	if err == nil && len(results[0].Rows) > 0 {
		value = string(results[0].Rows[0][0])
	}
	if !conn.IsClosed() {
		select {
		case n.idle <- conn:
		default:
			_ = conn.Close(ctx)
		}
	}
	return value, err
}

// sql retries a statement until it succeeds, because an idle connection may be stale after a restart.
func (n *node) sql(statement string) (value string) {
	n.lab.Helper()
	wait.For(n.lab, statement, func() (err error) {
		value, err = n.query(n.lab.Context(), statement)
		return err
	})
	return value
}

// Write keeps using the same member until a write fails. If an old primary stayed writable, the test would therefore see lost writes.
func (l *lab) Write(ctx context.Context, n int) error {
	at := l.writeTo.Load()
	_, err := l.members[at].query(ctx, fmt.Sprintf("INSERT INTO written VALUES (%d)", n))
	if err != nil {
		l.writeTo.CompareAndSwap(at, (at+1)%int32(len(l.members)))
	}
	return err
}

func (l *lab) node(s *drivertest.Server) *node {
	return l.members[slices.IndexFunc(l.members, func(n *node) bool { return n.Server == s })]
}

func (l *lab) Written(ctx context.Context) (map[int]bool, error) {
	primaries := l.Primaries(ctx)
	if len(primaries) != 1 {
		return nil, fmt.Errorf("there are %d primaries", len(primaries))
	}
	return l.WrittenOn(ctx, primaries[0])
}

func (l *lab) WrittenOn(ctx context.Context, s *drivertest.Server) (map[int]bool, error) {
	var all string
	var err error
	for range cap(l.node(s).idle) + 1 { // the idle connections may be stale
		if all, err = l.node(s).query(ctx, "SELECT string_agg(n::text, ' ') FROM written"); err == nil {
			break
		}
	}
	stored := map[int]bool{}
	for digits := range strings.FieldsSeq(all) {
		n, _ := strconv.Atoi(digits)
		stored[n] = true
	}
	return stored, err
}

func (l *lab) Primaries(ctx context.Context) (primaries []*drivertest.Server) {
	for _, n := range l.members {
		for range cap(n.idle) + 1 {
			if standby, err := n.query(ctx, "SELECT pg_is_in_recovery()"); err == nil {
				if standby == "f" {
					primaries = append(primaries, n.Server)
				}
				break
			}
		}
	}
	return primaries
}

func (l *lab) Elections(context.Context) (count int, err error) {
	for _, n := range l.members {
		count += strings.Count(n.Log(), "selected new timeline")
	}
	return count, nil
}

// Lag freezes the process that replays the WAL. pg_wal_replay_pause would not work, because Patroni resumes a paused replay.
func (l *lab) Lag(replica *drivertest.Server) func() {
	pid, err := strconv.Atoi(l.node(replica).sql("SELECT pid FROM pg_stat_activity WHERE backend_type = 'startup'"))
	l.Must(err)
	l.Must(syscall.Kill(pid, syscall.SIGSTOP))
	return func() { _ = syscall.Kill(pid, syscall.SIGCONT) }
}

func (l *lab) Paused(ctx context.Context) error {
	text, err := l.members[0].call(ctx, http.MethodGet, "/config", "")
	var config struct{ Pause bool }
	if err == nil {
		err = json.Unmarshal([]byte(text), &config)
	}
	if config.Pause {
		return errors.New("the cluster is paused")
	}
	return err
}
