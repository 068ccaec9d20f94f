//go:build outside

// Package backup_test follows the example as a user would, while clients write and the control plane is killed.
package backup_test

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"testing"

	"github.com/replicante-io/playbooks/api/client"
	"github.com/replicante-io/playbooks/record"
	"github.com/replicante-io/playbooks/tests/example"
	"github.com/replicante-io/playbooks/tests/testenv"
)

const playbook = "postgresql-backup"

func TestMain(m *testing.M) { os.Exit(testenv.Main(m)) }

func TestEachRunMakesOneBackupFromTheLeastLaggingReplica(t *testing.T) {
	x := start(t)
	writer := x.write()
	x.delay("pg-2")
	x.schedule()

	there := x.values("pg-3")
	x.Start("backup.yaml", playbook, record.Document{"max_rate": "5M"})
	x.KillInAction("backup")
	x.Done(2)
	first := x.backup("pg-3")
	x.checkRestored(first, there)

	x.followSchedule()
	x.Done(1) // the scheduled run may have started before the kill
	x.backup("pg-3")

	// The backup of pg-3 fails halfway, so pg-2 makes the backup despite its lag.
	there = x.values("pg-2")
	interrupted := x.interrupt("pg-3")
	x.Start("backup.yaml", playbook, record.Document{"max_rate": "5M", "keep": 1})
	x.Ended(record.RunDone, 2)
	interrupted()
	x.checkRestored(x.backup("pg-2"), there)
	if _, err := os.Stat(first); !errors.Is(err, os.ErrNotExist) {
		t.Errorf("the first backup is still there, although one was to be kept: %v", err)
	}

	if _, err := x.sql(t.Context(), "pg-2", "SELECT pg_wal_replay_resume()"); err != nil {
		t.Fatal(err)
	}
	acknowledged := writer.Stop(t)
	for server, port := range x.ports {
		x.checkValues(server, port, acknowledged)
	}
}

type installation struct {
	*example.Example
	ports map[string]string // by server
}

func start(t *testing.T) installation {
	programs, err := filepath.Glob("/usr/lib/postgresql/*/bin") // Debian's location of the server programs
	if err != nil {
		t.Fatal(err)
	}
	t.Setenv("PATH", strings.Join(append(programs, os.Getenv("PATH")), ":"))
	testenv.Program(t, "postgresql", "postgres")
	ports := example.Ports(t, 3)
	x := installation{example.New(t, "backup", 3, "PORTS="+ports), map[string]string{}}
	for i, port := range strings.Fields(ports) {
		x.ports["pg-"+strconv.Itoa(i+1)] = port
	}
	if _, err := x.sql(t.Context(), "pg-1", "CREATE TABLE written (value int PRIMARY KEY)"); err != nil {
		t.Fatal(err)
	}
	return x
}

// write starts a client that writes to the primary.
func (x installation) write() *example.Writer {
	return example.StartWriter(x.T, func(ctx context.Context, value int) error {
		_, err := x.sql(ctx, "pg-1", fmt.Sprintf("INSERT INTO written VALUES (%d)", value))
		return err
	})
}

// sql runs a statement on a server.
func (x installation) sql(ctx context.Context, server, statement string) (string, error) {
	return query(ctx, x.ports[server], statement)
}

func query(ctx context.Context, port, statement string) (string, error) {
	out, err := exec.CommandContext(ctx, "psql", "-XAtq", "-c", statement,
		"host=127.0.0.1 user=postgres dbname=postgres connect_timeout=2 port="+port).CombinedOutput()
	if err != nil {
		err = fmt.Errorf("%s: %w: %s", statement, err, out)
	}
	return string(out), err
}

// delay pauses WAL replay on a replica, and waits until the plan picks another replica.
func (x installation) delay(server string) {
	x.T.Helper()
	x.values(server)
	for _, do := range []struct{ server, statement string }{
		{server, "SELECT pg_wal_replay_pause()"},
		{"pg-1", "CREATE TABLE large AS SELECT generate_series(1, 100000) AS value"},
	} {
		if _, err := x.sql(x.T.Context(), do.server, do.statement); err != nil {
			x.T.Fatal(err)
		}
	}
	file, err := os.ReadFile("backup.yaml")
	if err != nil {
		x.T.Fatal(err)
	}
	if _, err := x.Client.Apply(x.T.Context(), []client.File{{Name: "backup.yaml", Data: file}}); err != nil {
		x.T.Fatal(err)
	}
	x.Await(server+" to lag", func() error {
		plan, err := x.Client.Plan(x.T.Context(), record.RunRequest{Playbook: playbook, Cluster: "backup"})
		if err != nil {
			return err
		}
		if batches := plan.Stages[0].Batches; len(batches) != 1 || batches[0].Nodes[0].Node == server {
			return fmt.Errorf("the plan is %+v", batches)
		}
		return nil
	})
}

// schedule applies nightly.yaml, changed to start a run every minute.
func (x installation) schedule() {
	x.T.Helper()
	data, err := os.ReadFile("nightly.yaml")
	if err != nil {
		x.T.Fatal(err)
	}
	every := strings.Replace(string(data), `"0 2 * * *"`, `"* * * * *"`, 1)
	if _, err := x.Client.Apply(x.T.Context(), []client.File{{Name: "nightly.yaml", Data: []byte(every)}}); err != nil {
		x.T.Fatal(err)
	}
}

// followSchedule waits for the first scheduled run, makes it the current run, and suspends the schedule.
func (x installation) followSchedule() {
	x.T.Helper()
	x.Await("the schedule to start a run", func() error {
		schedule, err := x.Client.Schedule(x.T.Context(), "nightly-backup")
		if err == nil && schedule.LastRunID == "" {
			err = fmt.Errorf("it has started none: %+v", schedule.Results)
		}
		x.Follow(schedule.LastRunID)
		return err
	})
	if _, err := x.Client.Suspend(x.T.Context(), "nightly-backup", true); err != nil {
		x.T.Fatal(err)
	}
}

// interrupt makes a server drop the connection of its next backup halfway. The returned function checks that it did.
func (x installation) interrupt(server string) func() {
	ctx, stop := context.WithCancel(x.T.Context())
	result := make(chan error, 1)
	go func() {
		_, err := x.sql(ctx, server, `DO $$ BEGIN
			LOOP
				PERFORM pg_stat_clear_snapshot();
				PERFORM pg_terminate_backend(pid) FROM pg_stat_progress_basebackup WHERE backup_streamed > 0;
				EXIT WHEN FOUND;
				PERFORM pg_sleep(0.01);
			END LOOP;
		END $$`)
		result <- err
	}()
	return func() {
		x.T.Helper()
		stop()
		if err := <-result; err != nil {
			x.T.Errorf("no backup of %s was interrupted: %v", server, err)
		}
	}
}

// backup returns the path of the run's backup. The test fails unless there is exactly one backup, made by server.
func (x installation) backup(server string) string {
	x.T.Helper()
	var paths []string
	for _, n := range x.Nodes() {
		for _, a := range n.Actions {
			if n.Node == "pg-1" {
				x.T.Errorf("step %s ran on the primary", a.Step)
			}
			if a.Step == "backup" && a.State == record.ActionDone {
				paths = append(paths, fmt.Sprint(a.Payload["path"]))
				if n.Node != server {
					x.T.Errorf("the backup is from %s, not from %s", n.Node, server)
				}
			}
		}
	}
	if len(paths) != 1 {
		x.T.Fatalf("the run has made backups %v, not one", paths)
	}
	return paths[0]
}

// values waits until a server has at least one value, and returns all its values.
func (x installation) values(server string) []int {
	x.T.Helper()
	var values []int
	x.Await(server+" to have values", func() (err error) {
		if values, err = written(x.T.Context(), x.ports[server]); err == nil && len(values) == 0 {
			err = errors.New("it has none")
		}
		return err
	})
	return values
}

func written(ctx context.Context, port string) ([]int, error) {
	out, err := query(ctx, port, "SELECT value FROM written ORDER BY value")
	if err != nil {
		return nil, err
	}
	var values []int
	for _, field := range strings.Fields(out) {
		value, err := strconv.Atoi(field)
		if err != nil {
			return nil, err
		}
		values = append(values, value)
	}
	return values, nil
}

// checkRestored starts a server from a backup, and checks that the server has the wanted values.
func (x installation) checkRestored(backup string, want []int) {
	x.T.Helper()
	data, port := filepath.Join(x.Dir, "restored-"+filepath.Base(backup)), example.Ports(x.T, 1)
	x.Script("restore.sh", backup, port, data)
	x.checkValues(backup, port, want)
	pid, _, _ := strings.Cut(readFile(x.T, filepath.Join(data, "postmaster.pid")), "\n")
	number, err := strconv.Atoi(pid)
	if err == nil {
		err = syscall.Kill(number, syscall.SIGQUIT)
	}
	if err != nil {
		x.T.Errorf("stop the restored server: %v", err)
	}
}

// checkValues waits until the server at port has all wanted values.
func (x installation) checkValues(what, port string, want []int) {
	x.T.Helper()
	x.Await(what+" to have all values", func() error {
		have, err := written(x.T.Context(), port)
		if err != nil {
			return err
		}
		for _, value := range want {
			if _, found := slices.BinarySearch(have, value); !found {
				return fmt.Errorf("it lacks %d", value)
			}
		}
		return nil
	})
}

func readFile(t *testing.T, name string) string {
	t.Helper()
	data, err := os.ReadFile(name)
	if err != nil {
		t.Fatal(err)
	}
	return string(data)
}
