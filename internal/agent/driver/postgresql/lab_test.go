//go:build outside

package postgresql

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"testing"

	"github.com/replicante-io/playbooks/internal/agent/driver"
	"github.com/replicante-io/playbooks/internal/agent/driver/pg"
	"github.com/replicante-io/playbooks/tests/drivertest"
	"github.com/replicante-io/playbooks/tests/testenv"
	"github.com/replicante-io/playbooks/tests/wait"
)

func TestMain(m *testing.M) { drivertest.Main(m) }

const adminPassword = "admin-password"

// debian returns the bin directory of Debian's PostgreSQL.
func debian(t *testing.T) string {
	found, _ := filepath.Glob("/usr/lib/postgresql/*/bin/postgres")
	if len(found) == 0 {
		testenv.Absent(t, "postgresql", "Debian's PostgreSQL is not installed")
	}
	return filepath.Dir(found[len(found)-1])
}

// conda returns the bin directory of a PostgreSQL version from conda-forge.
func conda(t *testing.T, version string) string {
	return filepath.Dir(testenv.Program(t, "other-postgresql", "/usr/local/lib/datastores/postgresql-"+version+"/bin/postgres"))
}

// lab is a primary and its standbys. The first member is the primary.
type lab struct {
	*drivertest.Lab
	programs string
	members  []*member
	writers  chan *pg.Client // one client for each of the two concurrent writers
}

type member struct {
	*drivertest.Server
	lab           *lab
	address, data string
	admin         *pg.Client // logs in as the superuser; shares only the connection code with the driver
}

// newLab starts a primary. The driver's user has only the rights that repliagent check prints.
func newLab(in *drivertest.Lab, programs, settings string) *lab {
	return newLabAt(in, programs, fmt.Sprintf("127.0.0.1:%d", in.Port()), settings)
}

func newLabAt(in *drivertest.Lab, programs, address, settings string) *lab {
	l := &lab{Lab: in, programs: programs}
	l.Command(l.program("initdb", "-D", l.Dir+"/pg-1", "-U", "postgres", "--no-sync", "--locale=C", "-E", "UTF8", "-A", "scram-sha-256",
		"--pwfile", l.WriteFile("admin.pw", adminPassword))...)
	l.WriteFile("pg-1/pg_hba.conf", "local all all scram-sha-256\nhostssl all,replication all 127.0.0.0/8 scram-sha-256\n")
	primary := l.start(address, settings)
	l.prepare(primary)
	return l
}

// prepare creates the driver's user, and the table and the clients for Write.
func (l *lab) prepare(primary *member) {
	l.writers = make(chan *pg.Client, 2)
	for range cap(l.writers) {
		l.writers <- pg.NewClient(l.config(primary.address, "postgres", adminPassword), primary.address)
	}
	granted := strings.Replace(rights(driver.Config{}), "'PASSWORD'", "'"+drivertest.Password+"'", 1)
	if primary.sql("SELECT count(*) FROM pg_roles WHERE rolname = 'pg_checkpoint'") == "0" {
		granted, _, _ = strings.Cut(granted, "GRANT pg_checkpoint")
	}
	primary.sql("SET synchronous_commit = local; CREATE TABLE public.written (n int);\n" + granted)
}

func (l *lab) program(name string, args ...string) []string {
	return l.Unprivileged(append([]string{"env", "HOME=" + l.Dir, filepath.Join(l.programs, name)}, args...)...)
}

func (l *lab) nextName() string { return "pg-" + strconv.Itoa(len(l.members)+1) }

func (l *lab) start(address, settings string) *member {
	name := l.nextName()
	host, port, _ := strings.Cut(address, ":")
	l.WriteFile(name+"/postgresql.conf", fmt.Sprintf("listen_addresses = '%s'\nport = %s\nunix_socket_directories = '%s/%s'\ncluster_name = '%[4]s'\n"+
		"ssl = on\nssl_cert_file = '%s'\nssl_key_file = '%s'\npassword_encryption = 'scram-sha-256'\nshared_buffers = 8MB\nfsync = off\nautovacuum = off\n"+
		"wal_retrieve_retry_interval = 200ms\n%s\n", host, port, l.Dir, name, l.TLS.CertFile, l.TLS.KeyFile, settings))
	m := &member{lab: l, address: address, data: filepath.Join(l.Dir, name)}
	l.Own(m.data)
	m.Server = l.Server(&drivertest.Server{Name: name, Command: l.program("postgres", "-D", m.data), StopSignal: syscall.SIGINT})
	m.admin = pg.NewClient(l.config(address, "postgres", adminPassword), address)
	l.members = append(l.members, m)
	m.awaitUp()
	return m
}

func (l *lab) config(address, user, password string) driver.Config {
	c := driver.Config{Login: driver.Login{Address: address, User: user, Password: password}, TLS: l.ClientTLS(), MaxLag: maxLag}
	if !strings.HasPrefix(address, "127.0.0.1:") { // the certificate is not valid for other IP addresses
		c.TLS.InsecureSkipVerify, c.TLS.VerifyConnection = true, nil
	}
	return c
}

func conninfoOf(address string) string {
	host, port, _ := strings.Cut(address, ":")
	return fmt.Sprintf("host=%s port=%s user=postgres password=%s sslmode=require", host, port, adminPassword)
}

// standby starts a standby of the server at the upstream address. If slot is true, the standby uses a replication slot named after
// it.
func (l *lab) standby(upstream string, slot bool, settings string) *member {
	return l.standbyAt(fmt.Sprintf("127.0.0.1:%d", l.Port()), upstream, slot, settings)
}

func (l *lab) standbyAt(address, upstream string, slot bool, settings string) *member {
	name := l.nextName()
	args := []string{"-d", conninfoOf(upstream), "-D", filepath.Join(l.Dir, name), "-R", "-N", "-c", "fast"}
	if slot {
		args = append(args, "-C", "-S", strings.ReplaceAll(name, "-", "_"))
	}
	l.Command(l.program("pg_basebackup", args...)...)
	locks, _ := filepath.Glob(filepath.Join(l.Dir, name, pg.SocketPrefix+"*.lock")) // socket lock files that were copied from the upstream server
	for _, lock := range locks {
		l.Must(os.Remove(lock))
	}
	m := l.start(address, settings)
	m.awaitSQL("SELECT count(*) FROM pg_stat_wal_receiver WHERE status = 'streaming'", "1")
	return m
}

func (m *member) awaitUp() { m.awaitSQL("SELECT 1", "1") }

func (m *member) awaitSQL(statement, want string) {
	m.lab.Helper()
	wait.For(m.lab, m.Name+" answers "+want+" to "+statement, func() error {
		got, err := m.admin.Run(m.lab.Context(), statement)
		if err == nil && string(got) != want {
			return errors.New(string(got))
		}
		return err
	})
}

func (m *member) sql(statement string) string {
	m.lab.Helper()
	value, err := m.admin.Run(context.Background(), statement)
	m.lab.Must(err)
	return string(value)
}

// set changes a setting, and reloads the server's configuration.
func (m *member) set(name, value string) {
	m.sql(fmt.Sprintf("ALTER SYSTEM SET %s = '%s'", name, value))
	m.sql("SELECT pg_reload_conf()")
}

func (m *member) stop() { m.lab.Must(m.Stop()) }

func (m *member) startAgain() {
	m.lab.Must(m.Start())
	m.awaitUp()
}

func (m *member) remove(file string) { m.lab.Must(os.Remove(filepath.Join(m.data, file))) }

// add appends lines to a file of the data directory, without a reload.
func (m *member) add(file, lines string) {
	text, err := os.ReadFile(filepath.Join(m.data, file))
	m.lab.Must(err)
	m.lab.WriteFile(m.Name+"/"+file, string(text)+lines+"\n")
}

// reload returns when new sessions have the reloaded settings.
func (m *member) reload() {
	before := m.sql("SELECT extract(epoch FROM pg_conf_load_time())")
	m.sql("SELECT pg_reload_conf()")
	m.awaitSQL("SELECT extract(epoch FROM pg_conf_load_time()) > "+before, "t")
}

// withAgents gives each member an agent.
func (l *lab) withAgents(more string) *lab {
	var peers []string
	for _, m := range l.members {
		peers = append(peers, m.address)
	}
	for _, m := range l.members {
		m.Datastore = fmt.Sprintf("driver: postgresql, address: '%s', user: replicante, %s, options: {peers: '%s'}%s", m.address, l.Secured(), strings.Join(peers, " "), more)
	}
	return l
}

func (l *lab) Write(ctx context.Context, n int) error {
	client := l.members[0].admin
	select {
	case client = <-l.writers:
		defer func() { l.writers <- client }()
	default:
	}
	_, err := client.Run(ctx, fmt.Sprintf("INSERT INTO public.written VALUES (%d)", n))
	return err
}

func (l *lab) Written(ctx context.Context) (map[int]bool, error) {
	return l.WrittenOn(ctx, l.members[0].Server)
}

func (l *lab) member(s *drivertest.Server) *member {
	return l.members[slices.IndexFunc(l.members, func(m *member) bool { return m.Server == s })]
}

func (l *lab) WrittenOn(ctx context.Context, s *drivertest.Server) (map[int]bool, error) {
	all, err := l.member(s).admin.Run(ctx, "SELECT string_agg(n::text, ' ') FROM public.written")
	stored := map[int]bool{}
	for digits := range strings.FieldsSeq(string(all)) {
		n, _ := strconv.Atoi(digits)
		stored[n] = true
	}
	return stored, err
}

func (l *lab) Primaries(ctx context.Context) (primaries []*drivertest.Server) {
	for _, m := range l.members {
		if standby, _ := m.admin.Run(ctx, "SELECT pg_is_in_recovery()"); string(standby) == "f" {
			primaries = append(primaries, m.Server)
		}
	}
	return primaries
}

func (l *lab) Elections(context.Context) (count int, err error) {
	for _, m := range l.members {
		count += strings.Count(m.Log(), "selected new timeline")
	}
	return count, nil
}

func (l *lab) Lag(replica *drivertest.Server) func() {
	m := l.member(replica)
	m.sql("SELECT pg_wal_replay_pause()")
	return func() { m.sql("SELECT pg_wal_replay_resume()") }
}

func (l *lab) Paused(context.Context) error { return nil }
