//go:build outside

package mysql

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/replicante-io/playbooks/internal/agent/driver"
	"github.com/replicante-io/playbooks/internal/agent/driver/statustest"
	"github.com/replicante-io/playbooks/tests/drivertest"
	"github.com/replicante-io/playbooks/tests/wait"
)

// finishWithout revokes a right and calls Finish on a new connection. The error must contain the given text and the name of the
// right.
func (w *watcher) finishWithout(right, text string) {
	n := w.node
	n.lab.Helper()
	n.do("SET sql_log_bin = 0; REVOKE %s ON *.* FROM replicante; SET sql_log_bin = 1", right)
	err := n.watch().Finish(n.lab.Context(), w)
	statustest.Fails(n.lab.T, err, text, right)
	if want := strings.Contains(text, "its replication"); driver.IsHarmless(err) != want {
		n.lab.Errorf("want %q to allow a stop: %t", err, want)
	}
	n.do("SET sql_log_bin = 0; GRANT %s ON *.* TO replicante; SET sql_log_bin = 1", right)
}

// warned checks that the driver has noted a warning with all the texts, and then clears it. Without texts, it expects no warning.
func (w *watcher) warned(texts ...string) {
	l := w.node.lab
	l.Helper()
	statustest.Notes{driver.NoteWarning: w.Get(driver.NoteWarning)}.Warned(l.T, texts...)
	w.notes.Delete(driver.NoteWarning)
}

func TestEachRefusedStatementAfterAStartIsReported(t *testing.T) {
	t.Parallel()
	eachFlavor(t, func(in *drivertest.Lab, f flavor) {
		acknowledged, acknowledges := f.semiSync(time.Second)
		l := replicated(in, f, true, "read_only=ON\n"+acknowledged, strings.ReplaceAll(acknowledges, "=ON", "=OFF"))
		primary, replica := l.nodes[0], l.nodes[1]
		setRight, orderRight := f.choose("READ_ONLY ADMIN", "SYSTEM_VARIABLES_ADMIN"), f.choose("REPLICATION SLAVE ADMIN", "REPLICATION_SLAVE_ADMIN")
		enable := "SET GLOBAL rpl_semi_sync_" + f.choose("slave", "replica") + "_enabled = ON"

		replica.do("SET GLOBAL read_only = ON; %s", enable)
		w := replica.watch()
		w.restart(func() {})
		w.sees(healthy)
		w.finishWithout(setRight, "turn read_only on again")
		replica.do("%s", enable) // on MariaDB this statement needs the same right as STOP, so Finish would fail too early
		w.finishWithout(orderRight, "make its replication semi-synchronous again")
		replica.do("STOP REPLICA")
		w.finishWithout(orderRight, "start its replication again")
		t.Log("another restart does not make the driver forget that replication was running")
		replica.addOptions(f.choose("skip_slave_start", "skip_replica_start"))
		w.restart(func() {})
		w.finish("")
		w.warned()
		wait.Until(l, "it is read-only and semi-synchronous", func() bool {
			seen := w.sees(healthy).Attributes
			return seen["read_only"] == true && seen["semi_sync"] == true
		})

		w = primary.watch()
		w.restart(func() {})
		w.finishWithout(setRight, "make it writable again")
		w.finish("")
		l.write()
	})
}

// This test covers only MySQL, because MariaDB needs no plugin for semi-synchronous replication.
func TestAPluginThatIsMissingAfterAStartIsReported(t *testing.T) {
	t.Parallel()
	in, f := drivertest.NewLab(t), mySQL(t, "8.4")
	primary, replica := f.semiSync(time.Second)
	l := replicated(in, f, true, "read_only=ON\n"+primary, replica)
	for i, side := range []string{"source", "replica"} {
		w, file := l.nodes[i].watch(), filepath.Join(l.Dir, l.nodes[i].Name, "my.cnf")
		w.restart(func() {
			l.Command("sed", "-i", "/semi_\\?sync/d", file)
			l.Own(file)
		})
		w.finish("")
		w.warned("rpl_semi_sync_"+side+"_enabled", "plugin")
		w.sees(healthy)
	}
}

func TestAReplicaThatStartsWithoutItsSourceIsNoPrimary(t *testing.T) {
	t.Parallel()
	eachFlavor(t, func(in *drivertest.Lab, f flavor) {
		l := replicated(in, f, true, "", "")
		primary, replica := l.nodes[0], l.nodes[1]
		w := replica.watch()
		const reset = "STOP REPLICA; RESET REPLICA ALL"
		restartWithoutSource := func() {
			w.sees(healthy, "role=SECONDARY")
			if f.maria {
				w.restart(func() { l.Must(os.Remove(filepath.Join(l.Dir, replica.Name, "data/master.info"))) })
			} else { // MySQL stores its source in a table, so there is no file to remove
				w.restart(func() {})
				replica.do(reset)
			}
		}

		l.Log("its source is still the primary")
		replica.do("SET GLOBAL read_only = ON")
		restartWithoutSource()
		w.finish("it was a replica of " + primary.address())
		replica.follow(primary, true, "")
		w.finish("")
		w.warned()
		if replica.writable(l.Context()) {
			l.Fatal("want it read-only again")
		}

		l.Log("it has been promoted, and its source follows it")
		restartWithoutSource()
		primary.follow(replica, true, "")
		wait.For(l, "the old source has connected", func() error { return w.Finish(l.Context(), w) })
		before := w.Get(noteBefore)
		w.finish("")
		w.warned()

		l.Log("its source is down, so it may have been promoted")
		l.Must(w.Set(noteBefore, before))
		primary.Kill()
		w.finish("")
		w.warned("it was a replica of " + primary.address())
	})
}

func TestARightThatIsGrantedLaterNeedsNoRestartOfTheAgent(t *testing.T) {
	t.Parallel()
	n := replicated(drivertest.NewLab(t), mariaDB(t), true, "").nodes[0]
	n.do("REVOKE SLAVE MONITOR ON *.* FROM replicante")
	w := n.watch()
	_, err := w.Status(t.Context())
	statustest.Fails(t, err, "SLAVE MONITOR")
	n.do("GRANT SLAVE MONITOR ON *.* TO replicante")
	if _, err := w.Status(t.Context()); err != nil {
		t.Errorf("want the next status check to have the right; got %v", err)
	}
}
