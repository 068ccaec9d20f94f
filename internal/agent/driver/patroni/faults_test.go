//go:build outside

package patroni

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"os"
	"os/exec"
	"regexp"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/jackc/pgx/v5/pgconn"
	"golang.org/x/sys/unix"

	"github.com/replicante-io/playbooks/internal/agent/machine"
	"github.com/replicante-io/playbooks/record"
	"github.com/replicante-io/playbooks/tests/drivertest"
	"github.com/replicante-io/playbooks/tests/wait"
)

type trial = drivertest.FaultTrial

// The phases of a hand-over.
const (
	chosen    = 1
	requested = 2
)

func TestPatroniFaultsAreSeenAndLoseNoWrite(t *testing.T) {
	t.Parallel()
	const strict = ", synchronous_mode: true, synchronous_mode_strict: true"
	successor := drivertest.Freezing(func(tr *trial) []*drivertest.Server { return []*drivertest.Server{leaderOf(tr).lab.members[1].Server} })
	drivertest.RunFaults(t, []drivertest.Fault{
		{Name: "switchover denied", Start: two(4, ""), Phase: chosen, Inject: changePassword, Names: []string{"401"}},
		{Name: "Patroni frozen", Start: two(3, longLock), Phase: chosen, Inject: freezePatroni},
		{Name: "leader frozen", Start: two(4, longLock), Phase: requested, Names: []string{"PostgreSQL on the leader pg-1 does not answer"},
			Inject: drivertest.Freezing(func(tr *trial) []*drivertest.Server { return []*drivertest.Server{tr.Primary} })},
		{Name: "successor frozen", Start: two(4, ""), Phase: requested, Inject: successor},
		{Name: "synchronous successor frozen", Start: two(3, strict), Phase: chosen, Inject: successor, Names: []string{"Commits wait for a synchronous standby"}},
		{Name: "DCS frozen", Start: two(4, ", retry_timeout: 3"), Phase: chosen, Names: []string{"DCS"},
			Inject: drivertest.Freezing(func(tr *trial) []*drivertest.Server { return []*drivertest.Server{leaderOf(tr).lab.store} })},
		{Name: "agent frozen", Start: two(3, ""), Phase: requested, FreezeAgent: true},

		{Name: "base backup", Start: two(3, ""), Phase: chosen, Inject: baseBackup, Work: record.WorkBackup, Names: []string{"base backup"}},
		{Name: "dump", Start: two(4, "", (*lab).grantSQL), Phase: chosen, Inject: dump, Work: record.WorkBackup, Names: []string{"pg_dump at 127.0.0.1"}},
		{Name: "backup session", Start: two(3, "", (*lab).grantSQL), Inject: backupSession, Work: record.WorkBackup, Names: []string{"pg_backup_start"}},
		{Name: "rewind", Start: two(4, "", (*lab).grantSQL), Inject: rewind, Work: record.WorkRewind, Names: []string{"pg_rewind"}},
		{Name: "consumer just stuck", Start: two(4, logical, (*lab).grantSQL, (*lab).addConsumer), Phase: chosen, Inject: stuckConsumer, Work: record.WorkConsumer, Names: []string{"slot cdc"}},
		{Name: "consumer stuck without a login", Start: two(3, logical, (*lab).addConsumer), Phase: chosen, Inject: hungShutdown,
			Names: []string{"waits for the logical consumer at 127.0.0.1", "loses its unconfirmed changes"}},

		{Name: "control with a consumer", Start: two(4, logical, (*lab).grantSQL, (*lab).addConsumer), Inject: healthyConsumer, Control: true},
		{Name: "control with dumps", Start: two(3, "", (*lab).grantSQL), Inject: recurringDumps, Control: true},
	}...)
}

const (
	// longLock outlasts a fault. Without a watchdog, Patroni itself allows two primaries once the lock of a frozen leader expires.
	longLock = ", ttl: 90"
	// By default, PostgreSQL drops a stuck consumer after a minute, which may be before the test has ended the fault.
	logical = ", postgresql: {parameters: {wal_level: logical, wal_sender_timeout: 10min}}"
)

// two starts a leader and a replica.
func two(major int, settings string, steps ...func(*lab)) func(*drivertest.Lab) drivertest.Direct {
	return func(in *drivertest.Lab) drivertest.Direct {
		l := newLab(in, major, settings, "", "")
		for _, step := range steps {
			step(l)
		}
		return l
	}
}

func leaderOf(tr *trial) *node { return tr.Cluster.(*lab).node(tr.Primary) }

func (l *lab) WriteOn(ctx context.Context, s *drivertest.Server, n int) error {
	_, err := l.node(s).query(ctx, fmt.Sprintf("INSERT INTO written VALUES (%d)", n))
	return err
}

func (n *node) awaitRow(from string) {
	wait.Until(n.lab, n.Name+" has a row in "+from, func() bool { return n.sql("SELECT count(*) FROM "+from) != "0" })
}

// addSlot creates a permanent slot. A slot that is older than the replica would make Patroni restart that replica during the run.
func (l *lab) addSlot() {
	l.members[0].awaitStreams(1)
	l.members[0].configure(`{"slots": {"cdc": {"type": "logical", "database": "postgres", "plugin": "test_decoding"}}}`)
	l.members[1].awaitRow("pg_replication_slots WHERE slot_name = 'cdc'")
}

// conninfo leads to the current primary.
func (l *lab) conninfo() string {
	return fmt.Sprintf("host=127.0.0.1,127.0.0.1 port=%d,%d user=postgres dbname=postgres sslmode=require target_session_attrs=primary password=%s",
		l.members[0].port, l.members[1].port, adminPassword)
}

func (l *lab) tool(name string, args ...string) *exec.Cmd {
	line := l.Unprivileged(append([]string{"env", "HOME=" + l.Dir, l.programs + "/" + name}, args...)...)
	command := exec.CommandContext(l.Context(), line[0], line[1:]...)
	command.Dir = l.Dir
	return command
}

// stall starts a tool, which soon blocks because nobody reads its output. The function finish() lets the tool end.
func (l *lab) stall(command *exec.Cmd, session string) (finish func() error) {
	output, input, err := os.Pipe()
	l.Must(err)
	_, err = unix.FcntlInt(input.Fd(), unix.F_SETPIPE_SZ, 4096)
	command.Stdout, command.Stderr = input, input
	l.Must(errors.Join(err, command.Start(), input.Close()))
	l.members[0].awaitRow(session)
	return func() error {
		_, err := io.Copy(io.Discard, output)
		return errors.Join(err, output.Close(), command.Wait())
	}
}

func (n *node) signalPatroni(signal syscall.Signal) error {
	pid, err := machine.Listener(n.api)
	if pid == 0 {
		return errors.Join(errors.New("found no process of Patroni"), err)
	}
	return syscall.Kill(pid, signal)
}

func freezePatroni(tr *trial) func() error {
	tr.Must(leaderOf(tr).signalPatroni(syscall.SIGSTOP))
	return func() error { return leaderOf(tr).signalPatroni(syscall.SIGCONT) }
}

func changePassword(tr *trial) func() error {
	n := leaderOf(tr)
	text, err := os.ReadFile(n.data + "/../patroni.yml")
	tr.Must(err)
	use := func(password string) error {
		n.lab.WriteFile(n.Name+"/patroni.yml", strings.Replace(string(text), drivertest.Password, password, 1))
		return n.signalPatroni(syscall.SIGHUP)
	}
	tr.Must(use("another"))
	wait.ForText(tr.T, "401", func() string { return fmt.Sprint(n.call(tr.T.Context(), http.MethodPost, "/switchover", "{}")) })
	return func() error { return use(drivertest.Password) }
}

func baseBackup(tr *trial) func() error {
	l := leaderOf(tr).lab
	return l.stall(l.tool("pg_basebackup", "-d", l.conninfo(), "-D", "-", "-Ft", "-X", "fetch", "-c", "fast"), "pg_stat_replication WHERE state = 'backup'")
}

func dump(tr *trial) func() error {
	l := leaderOf(tr).lab
	leaderOf(tr).sql("CREATE TABLE large AS SELECT generate_series(1, 20000)")
	return l.stall(l.tool("pg_dump", "-d", l.conninfo()), "pg_stat_activity WHERE application_name = 'pg_dump'")
}

func backupSession(tr *trial) func() error {
	ctx := tr.T.Context()
	conn, err := pgconn.Connect(ctx, leaderOf(tr).lab.conninfo())
	tr.Must(err)
	tr.Must(conn.Exec(ctx, "SELECT pg_backup_start('nightly', true)").Close())
	return func() error {
		return errors.Join(conn.Exec(ctx, "SELECT pg_backup_stop(false)").Close(), conn.Close(ctx))
	}
}

// rewind promotes a copy of the leader, and rewinds that copy.
func rewind(tr *trial) func() error {
	l := leaderOf(tr).lab
	l.Command(l.tool("pg_basebackup", "-d", l.conninfo(), "-D", "copy", "-N", "-c", "fast").Args...)
	l.Own(l.WriteFile("copy/standby.signal", ""))
	copied := l.Server(&drivertest.Server{Name: "copy", Command: l.tool("postgres", "-D", l.Dir+"/copy", "-p", strconv.Itoa(l.Port())).Args})
	wait.ForText(tr.T, "ready to accept", copied.Log)
	l.Command(l.tool("pg_ctl", "-D", "copy", "promote").Args...)
	l.Must(copied.Stop())
	return l.stall(l.tool("pg_rewind", "-D", "copy", "--source-server", l.conninfo(), "-N", "--debug"), "pg_stat_activity WHERE query LIKE 'WITH RECURSIVE%'")
}

// addConsumer starts a consumer that follows the primary.
func (l *lab) addConsumer() {
	l.addSlot()
	l.consumer = l.Server(&drivertest.Server{Name: "consumer", Command: l.tool("pg_recvlogical", "-d", l.conninfo(), "-S", "cdc", "--start", "-F", "1", "-s", "1", "-f", l.Dir+"/changes").Args})
	l.members[0].awaitRow("pg_stat_replication WHERE application_name = 'pg_recvlogical'")
}

func stuckConsumer(tr *trial) func() error {
	thaw := leaderOf(tr).lab.consumer.Freeze()
	leaderOf(tr).sql("INSERT INTO written VALUES (0)")
	return func() error {
		thaw()
		return nil
	}
}

// hungShutdown ends the outage with the command that the run suggests.
func hungShutdown(tr *trial) func() error {
	stuckConsumer(tr)
	sender := leaderOf(tr).sql("SELECT active_pid FROM pg_replication_slots WHERE slot_name = 'cdc'")
	return func() error {
		var run record.Run
		tr.Read(&run, "run", "get", "last")
		if !strings.Contains(fmt.Sprint(run.Warnings), "belong to no member: pg_recvlogical") {
			tr.T.Errorf("want a warning of the consumer; got %+v", run.Warnings)
		}
		pid, _ := strconv.Atoi(sender)
		if pid == 0 || !regexp.MustCompile(`kill\s+`+sender+`\s`).MatchString(tr.Try("", nil, "run", "get", "last").Stdout) {
			return errors.New("the run does not suggest kill " + sender)
		}
		return syscall.Kill(pid, syscall.SIGTERM)
	}
}

func healthyConsumer(tr *trial) func() error {
	return func() error {
		written, err := tr.Cluster.Written(tr.T.Context())
		wait.For(tr.T, "the consumer has every row", func() error {
			changes, _ := os.ReadFile(tr.Lab.Dir + "/changes")
			for n := range written {
				if !strings.Contains(string(changes), fmt.Sprintf(":%d\n", n)) {
					return fmt.Errorf("it lacks %d", n)
				}
			}
			return nil
		})
		return err
	}
}

// recurringDumps takes a dump every few seconds. A dump that begins during the switchover fails, so not all have to succeed.
func recurringDumps(tr *trial) func() error {
	l, result := leaderOf(tr).lab, make(chan int, 1)
	ctx, stop := context.WithCancel(tr.T.Context())
	go func() {
		good := 0
		for ; ctx.Err() == nil; time.Sleep(2 * time.Second) {
			if l.tool("pg_dump", "-d", l.conninfo()).Run() == nil {
				good++
			}
		}
		result <- good
	}()
	return func() error {
		stop()
		if good := <-result; good < 2 {
			return fmt.Errorf("only %d dumps have succeeded", good)
		}
		return nil
	}
}
