//go:build outside

package postgresql

import (
	"errors"
	"fmt"
	"os/exec"
	"os/user"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/replicante-io/playbooks/internal/agent/driver"
	"github.com/replicante-io/playbooks/internal/agent/driver/pg"
	"github.com/replicante-io/playbooks/tests/drivertest"
	"github.com/replicante-io/playbooks/tests/testenv"
	"github.com/replicante-io/playbooks/tests/wait"
)

// repmgrLab is a lab whose daemons promote a standby about two seconds after the primary has stopped.
type repmgrLab struct {
	*lab
	daemons map[*member]*drivertest.Server
}

// repmgrDatabase does not have the usual name, so that the agents have to find it.
const repmgrDatabase = "topology"

func newRepmgrLab(t *testing.T, standbys int) *repmgrLab {
	const settings = "shared_preload_libraries = 'repmgr'\nwal_keep_size = 64MB\n"
	programs := debian(t)
	testenv.Program(t, "repmgr", filepath.Join(programs, "repmgrd"))
	l := &repmgrLab{lab: newLab(drivertest.NewLab(t), programs, settings), daemons: map[*member]*drivertest.Server{}}
	first, owner := l.members[0], "nobody"
	if current, _ := user.Current(); current.Uid != "0" {
		owner = current.Username
	}
	l.WriteFile("pg-1/pg_hba.conf", "local all all peer\nhostssl all,replication postgres 127.0.0.0/8 trust\nhostssl all all 127.0.0.0/8 scram-sha-256\n")
	first.reload()
	first.sql(fmt.Sprintf(`CREATE ROLE "%s" LOGIN SUPERUSER`, owner))
	first.sql("CREATE DATABASE " + repmgrDatabase)
	l.configure(first)
	l.repmgr(first, "primary", "register")
	for range standbys {
		m := l.standby(first.address, false, settings)
		l.configure(m)
		l.repmgr(m, "standby", "register", "--wait-sync=60")
	}
	for _, m := range l.members {
		l.daemons[m] = l.Server(&drivertest.Server{Name: "repmgrd-" + m.Name, Command: l.program("repmgrd", "-f", l.file(m), "--daemonize=false", "--no-pid-file")})
	}
	for _, m := range l.members {
		wait.ForText(l, "monitoring", l.daemons[m].Log)
	}
	return l
}

func (l *repmgrLab) file(m *member) string { return filepath.Join(l.Dir, m.Name+".repmgr.conf") }

// configure writes a member's repmgr.conf.
func (l *repmgrLab) configure(m *member, more ...string) {
	host, port, _ := strings.Cut(m.address, ":")
	l.WriteFile(filepath.Base(l.file(m)), fmt.Sprintf("node_id=%d\nnode_name='%s'\nconninfo='host=%s port=%s user=postgres dbname=%s connect_timeout=20'\n"+
		"data_directory='%s'\npg_bindir='%s'\nfailover='automatic'\nmonitor_interval_secs=1\nreconnect_attempts=1\nreconnect_interval=1\n"+
		"promote_command='%[7]s/repmgr standby promote -f %s'\nfollow_command='true'\n%s\n",
		slices.Index(l.members, m)+1, m.Name, host, port, repmgrDatabase, m.data, l.programs, l.file(m), strings.Join(more, "\n")))
}

func (l *repmgrLab) repmgr(m *member, args ...string) {
	l.Helper()
	l.Command(l.program("repmgr", append([]string{"-f", l.file(m)}, args...)...)...)
}

// tryRepmgr ignores the exit status, which is not 0 if any node is down.
func (l *repmgrLab) tryRepmgr(args ...string) {
	command := l.program("repmgr", args...)
	run := exec.CommandContext(l.Context(), command[0], command[1:]...)
	run.Dir = l.Dir
	printed, err := run.CombinedOutput()
	l.Logf("$ repmgr %s (%v)\n%s", strings.Join(args, " "), err, printed)
}

// awaitMonitoring waits until a standby's daemon has noticed each return of the primary.
func (l *repmgrLab) awaitMonitoring(m *member) {
	l.Helper()
	wait.Until(l, "the daemon monitors the primary", func() bool {
		log := l.daemons[m].Log()
		return strings.LastIndex(log, "reconnected to upstream node") >= strings.LastIndex(log, "no failover will be carried out")
	})
}

// inRepmgr runs a statement in repmgr's database.
func (l *repmgrLab) inRepmgr(m *member, statement string) (string, error) {
	client := pg.NewClient(inDatabase(l.config(m.address, "postgres", adminPassword), repmgrDatabase), m.address)
	defer client.Close()
	answer, err := client.Run(l.Context(), statement)
	return string(answer), err
}

// arePaused returns an error unless exactly these of the running servers have a paused daemon. A daemon that has yet to connect to its
// server has not restored its pause.
func (l *repmgrLab) arePaused(want ...*member) (err error) {
	for _, m := range l.members {
		got, failure := l.inRepmgr(m, "SELECT CASE WHEN repmgr.get_local_node_id() > 0 THEN repmgr.repmgrd_is_paused()::text END")
		if driver.NothingListens(failure) && !m.Running() {
			continue
		}
		if wanted := fmt.Sprint(slices.Contains(want, m)); got != wanted {
			err = errors.Join(err, fmt.Errorf("want paused=%s on %s; got %q, %w", wanted, m.Name, got, failure))
		}
	}
	return err
}

func (l *repmgrLab) awaitPaused(want ...*member) {
	l.Helper()
	wait.For(l, "the right daemons are paused", func() error { return l.arePaused(want...) })
}

// givenUp counts how often the daemon of the first standby would have failed over.
func (l *repmgrLab) givenUp() int {
	return strings.Count(l.daemons[l.members[1]].Log(), "no failover will be carried out")
}

// slowStop keeps the primary down after its next stop. The function down() waits until a daemon would have replaced it, and up() lets the
// stop end.
func (l *repmgrLab) slowStop() (down, up func()) {
	before, gate := l.givenUp(), make(chan struct{})
	up = sync.OnceFunc(func() { close(gate) })
	l.Cleanup(up)
	l.members[0].OnStop(func() { <-gate })
	return func() {
		l.Helper()
		wait.Until(l, "a paused daemon gives the primary up", func() bool { return l.givenUp() > before })
	}, up
}

// judge checks that nothing was promoted, and that the writes go on and are all there.
func (l *repmgrLab) judge(f *drivertest.Fleet, w *drivertest.Writer) {
	l.Helper()
	lost := f.Lost(w, l.Written)
	promotions, err := l.Elections(l.Context())
	if len(lost)+promotions > 0 || err != nil {
		l.Errorf("want no lost write and no promotion; got %v and %d, %v", lost, promotions, err)
	}
}
