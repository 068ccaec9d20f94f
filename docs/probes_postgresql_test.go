//go:build outside

package docs_test

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"testing"

	"github.com/replicante-io/playbooks/agent/wire"
	"github.com/replicante-io/playbooks/internal/agent"
	"github.com/replicante-io/playbooks/playbook"
	"github.com/replicante-io/playbooks/tests/testenv"
	"github.com/replicante-io/playbooks/tests/wait"
)

func TestTheProbeOfPostgreSQLKnowsWhichReplicaIsAheadWithoutAPrimary(t *testing.T) {
	for version, programs := range versions(t, "postgresql", "postgres", "/usr/lib/postgresql/*/bin") {
		t.Run(version, func(t *testing.T) {
			first := newPostgres(t, programs)
			first.start()
			first.sql("CREATE TABLE written (value int)")
			first.stop()
			// The replica that sorts last by name will receive the most WAL.
			behind, ahead := first.replica(), first.replica()
			first.start()
			behind.start()
			ahead.start()
			for _, replica := range []*postgres{behind, ahead} {
				wait.For(t, "a replica to have everything", func() error {
					info, _ := replica.observe("pg")
					if info.Status != wire.StatusHealthy || info.Role != "SECONDARY" || info.Shards[0].Lag == nil || info.Shards[0].Lag.Value != 0 {
						return fmt.Errorf("%+v", info)
					}
					return nil
				})
			}
			if info, _ := first.observe("pg"); info.Status != wire.StatusHealthy || info.Role != "PRIMARY" || info.Shards[0].Lag == nil {
				t.Errorf("the primary: %+v", info)
			}

			behind.stop()
			first.sql("INSERT INTO written SELECT generate_series(1, 1000)")
			wait.For(t, "a replica to have the last values", func() error {
				if rows := ahead.sql("SELECT count(*) FROM written"); rows != "1000" {
					return fmt.Errorf("it has %s", rows)
				}
				return nil
			})
			first.kill()
			behind.start()
			wait.For(t, "the replica to know that nobody sends", func() error {
				if ahead.sql("SELECT count(*) FROM pg_stat_wal_receiver") != "0" {
					return errors.New("it streams")
				}
				return nil
			})

			_, one := first.observe("pg-1")
			two, twoFacts := behind.observe("pg-2")
			three, threeFacts := ahead.observe("pg-3")
			if two.Shards[0].Lag != nil || three.Shards[0].Lag != nil || two.Status != wire.StatusUnhealthy || three.Status != wire.StatusUnhealthy {
				t.Errorf("replicas without a primary know their lag: %+v, %+v", two, three)
			}
			promote := stage(t, "promote")
			for _, node := range []map[string]any{one, twoFacts, threeFacts} {
				taken, err := promote.Targets.Bool(playbook.Vars{"node": node, "nodes": []any{one, twoFacts, threeFacts}})
				if err != nil || taken != (node["id"] == "pg-3") {
					t.Errorf("%s is promoted: %v, %v; its facts are %v", node["id"], taken, err, node)
				}
			}
		})
	}
}

// postgres is a server that is stopped when the test ends.
type postgres struct {
	t        *testing.T
	programs string // directory
	dir      string
	port     string
	primary  string // the port of its primary; empty if this server is the primary
}

func newPostgres(t *testing.T, programs string) *postgres {
	t.Helper()
	dir, err := os.MkdirTemp("", "postgresql-test-") // the user postgres cannot enter t.TempDir()
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = os.RemoveAll(dir) })
	p := &postgres{t: t, programs: programs, dir: dir, port: strconv.Itoa(testenv.FreePort(t))}
	if os.Getuid() == 0 {
		p.run("chown", "postgres", dir)
	}
	p.run(p.as("initdb", "--pgdata", p.data(), "--username", "postgres", "--auth", "trust", "--no-sync")...)
	return p
}

func (p *postgres) data() string { return filepath.Join(p.dir, "data") }

// as returns the command line of a PostgreSQL program. Under root it switches to the user postgres, because PostgreSQL refuses root.
func (p *postgres) as(program string, args ...string) []string {
	argv := append([]string{filepath.Join(p.programs, program)}, args...)
	if os.Getuid() == 0 {
		argv = append([]string{"runuser", "-u", "postgres", "--"}, argv...)
	}
	return argv
}

func (p *postgres) run(argv ...string) string {
	p.t.Helper()
	command := exec.CommandContext(context.Background(), argv[0], argv[1:]...)
	command.Dir = "/"
	out, err := command.CombinedOutput()
	if err != nil {
		log, _ := os.ReadFile(filepath.Join(p.dir, "log"))
		p.t.Fatalf("%s: %v\n%s\n%s", strings.Join(argv, " "), err, out, log)
	}
	return strings.TrimSpace(string(out))
}

// replica creates a replica by copying the files of p, which must be stopped.
func (p *postgres) replica() *postgres {
	p.t.Helper()
	r := &postgres{t: p.t, programs: p.programs, dir: p.dir + "-" + strconv.Itoa(testenv.FreePort(p.t)), port: strconv.Itoa(testenv.FreePort(p.t)), primary: p.port}
	p.t.Cleanup(func() { _ = os.RemoveAll(r.dir) })
	p.run("cp", "-a", p.dir, r.dir)
	upstream := fmt.Sprintf("primary_conninfo = 'host=127.0.0.1 port=%s user=postgres'\n", r.primary)
	if version, _, _ := strings.Cut(read(p.t, filepath.Join(r.data(), "PG_VERSION")), "\n"); version == "10" || version == "11" {
		r.write("recovery.conf", "standby_mode = on\n"+upstream)
	} else {
		r.write("standby.signal", "")
		r.write("postgresql.auto.conf", upstream)
	}
	return r
}

func (p *postgres) write(name, text string) {
	p.t.Helper()
	if err := os.WriteFile(filepath.Join(p.data(), name), []byte(text), 0o644); err != nil {
		p.t.Fatal(err)
	}
}

func (p *postgres) start() {
	p.t.Helper()
	options := "-c listen_addresses=127.0.0.1 -c unix_socket_directories= -c shared_buffers=16MB -c fsync=off -c hot_standby=on " +
		"-c wal_retrieve_retry_interval=100ms -p " + p.port
	p.run(p.as("pg_ctl", "start", "--wait", "--timeout", "120", "--pgdata", p.data(), "--log", filepath.Join(p.dir, "log"), "--options", options)...)
	stop := p.as("pg_ctl", "stop", "--mode", "immediate", "--pgdata", p.data())
	p.t.Cleanup(func() { _ = exec.Command(stop[0], stop[1:]...).Run() }) // fails if the test has already stopped the server
}

func (p *postgres) stop() {
	p.t.Helper()
	p.run(p.as("pg_ctl", "stop", "--mode", "fast", "--wait", "--pgdata", p.data())...)
}

// kill stops the server immediately, as in a crash.
func (p *postgres) kill() {
	p.t.Helper()
	p.run(p.as("pg_ctl", "stop", "--mode", "immediate", "--wait", "--pgdata", p.data())...)
}

// observe runs the probe for this server.
func (p *postgres) observe(id string) (agent.Info, map[string]any) {
	p.t.Helper()
	return observe(p.t, id, "/usr/bin/env", "PGHOST=127.0.0.1", "PGUSER=postgres", "PGPORT="+p.port, "../examples/probes/postgresql-probe")
}

func (p *postgres) sql(statement string) string {
	p.t.Helper()
	return p.run("psql", "-XAtq", "-v", "ON_ERROR_STOP=1", "-c", statement, "host=127.0.0.1 user=postgres dbname=postgres port="+p.port)
}
