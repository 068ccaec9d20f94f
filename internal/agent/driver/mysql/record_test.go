//go:build outside

package mysql

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/replicante-io/playbooks/internal/agent/driver/recorded"
	"github.com/replicante-io/playbooks/tests/drivertest"
	"github.com/replicante-io/playbooks/tests/wait"
)

// linkColumns matches the columns of SHOW REPLICA STATUS that the driver uses. Recordings omit the many other columns.
var linkColumns = regexp.MustCompile(`^(source_(host|port|server_id)|(relay_)?source_log_file|(read|exec)_source_log_pos|` +
	`replica_(io|sql)_running|last_(io|sql)_errno|sql_(remaining_)?delay|seconds_behind_source)$`)

// trim removes the fields that the driver does not use, and replaces the values that describe the test machine.
func (a *answers) trim() {
	unused := func(name, _ string) bool { return !linkColumns.MatchString(name) }
	for _, r := range slices.Concat([]reply{{Server: a.Own}}, a.Sources, a.Siblings, a.Nodes, a.Absent) {
		s := r.Server
		if s == nil {
			continue
		}
		s.Variables["hostname"] = "db-" + s.id()
		delete(s.Variables, "server_uid")
		s.Variables["wsrep_provider"] = filepath.Base(cmp.Or(s.Variables["wsrep_provider"], "none"))
		otherTopology := "wsrep_"
		if s.isGalera() {
			otherTopology = "rpl_semi_sync_"
		}
		maps.DeleteFunc(s.Variables, func(name, _ string) bool { return strings.HasPrefix(name, otherTopology) })
		maps.DeleteFunc(s.link(), unused)
	}
	for _, h := range a.Hops {
		maps.DeleteFunc(h.Link, unused)
	}
}

// record repeats the status check until the output of describe() contains all the texts, and saves the answers of that check.
func (w *watcher) record(name string, texts ...string) {
	l, m := w.node.lab, w.Driver.(*mysql)
	l.Helper()
	var a answers
	facts := func() string { return describe(judge(a, m.options(), &m.history, time.Now())) }
	wait.For(l, name, func() (err error) {
		time.Sleep(100 * time.Millisecond) // this sleep only saves CPU time
		ctx, cancel := context.WithTimeout(l.Context(), 4*time.Second)
		defer cancel()
		if a, err = m.ask(ctx, time.Now()); err != nil {
			return err
		}
		if slices.ContainsFunc(texts, func(text string) bool { return !strings.Contains(facts(), text) }) {
			return fmt.Errorf("it sees %s", facts())
		}
		return nil
	})
	untrimmed := facts()
	a.trim()
	if facts() != untrimmed {
		l.Fatalf("want the same facts after trimming, %s; got %s", untrimmed, facts())
	}
	var replacements []string
	for i, n := range l.nodes {
		for _, format := range []string{`127.0.0.1:%d`, `port": "%d"`} {
			replacements = append(replacements, fmt.Sprintf(format, n.port), fmt.Sprintf(format, 3301+i))
		}
	}
	for i, address := range l.group {
		replacements = append(replacements, address, fmt.Sprint("127.0.0.1:", 4561+i))
	}
	folder := l.choose("mariadb/", "mysql/")
	if l.galera {
		folder = "galera/"
	}
	recorded.Save(l, folder+name, l.choose("MariaDB ", "MySQL ")+a.Own.version(), a, replacements...)
}

// With UPDATE=1, this test rewrites the recordings in testdata.
func TestRecordAnswers(t *testing.T) {
	t.Parallel()
	t.Run("MariaDB", func(t *testing.T) {
		t.Parallel()
		recordReplication(t, mariaDB(t))
	})
	t.Run("MySQL", func(t *testing.T) {
		t.Parallel()
		recordReplication(t, mySQL(t, "8.4"))
	})
	t.Run("Galera", recordGalera)
}

func recordReplication(t *testing.T, f flavor) {
	primarySettings, replicaSettings := f.semiSync(24 * time.Hour)
	replicaSettings += "read_only=ON"
	l := replicated(drivertest.NewLab(t), f, true, primarySettings, replicaSettings, replicaSettings)
	primary, second, third := l.nodes[0], l.nodes[1], l.nodes[2]
	w := second.watch()
	primary.watch().record("primary", healthy)
	w.record("replica", healthy, spare)

	release := l.Lag(second.Server)
	l.write()
	w.record("lagging", "behind its primary")
	release()

	third.do("STOP REPLICA")
	below := third.watch()
	below.record("stopped", "is stopped")
	third.follow(second, true, "")
	l.write()
	below.record("chain", healthy)
	third.do("STOP REPLICA")
	third.follow(primary, true, "")

	second.do("STOP REPLICA; %s=3600; START REPLICA", f.choose("CHANGE MASTER TO MASTER_DELAY", "CHANGE REPLICATION SOURCE TO SOURCE_DELAY"))
	l.write()
	wait.Until(t, "the write is waiting for the delay", func() bool { return w.sees(healthy).Shards[0].Lag.Value >= 2 })
	w.record("delayed", healthy, spare)
	second.do("STOP REPLICA; %s=0; START REPLICA", f.choose("CHANGE MASTER TO MASTER_DELAY", "CHANGE REPLICATION SOURCE TO SOURCE_DELAY"))
	w.sees(healthy, spare)

	third.Kill()
	w.record("sibling-down", healthy, "waiting for replica")
	primary.Kill()
	w.record("primary-down", "not connected", "refused")
}

func recordGalera(t *testing.T) {
	t.Parallel()
	l := clustered(drivertest.NewLab(t), 3, "")
	first, second, third := l.nodes[0], l.nodes[1], l.nodes[2]
	w, other := first.watch(), second.watch()
	w.record("synced", healthy, spare)

	second.do("SET GLOBAL wsrep_desync = ON")
	other.record("desynced", "the node was desynced")
	second.do("SET GLOBAL wsrep_desync = OFF")

	other.sees(healthy, spare)
	release := second.hold("SET wsrep_on = OFF; LOCK TABLES shop.written READ")
	first.do("INSERT INTO shop.written VALUES (1)")
	other.record("lagging", "behind the cluster")
	release()

	l.Must(third.Stop())
	w.record("node-left", healthy, "and has 1)")
	l.Command("sh", "-c", "rm -r db-3/data/*")
	gate := l.WriteFile("gate", "")
	l.Must(third.Start())
	w.sees(third.address() + " is joining or down")
	donor, bystander := w, other
	wait.Until(t, "a node is the donor", func() bool {
		donor, bystander = bystander, donor
		return strings.HasPrefix(donor.node.status(t.Context(), "wsrep_local_state_comment"), "Donor")
	})
	donor.record("donor", "is copying data from this node")
	bystander.record("beside-donor", healthy, "and has 0")
	l.Must(os.Remove(gate))
	l.awaitSynced()

	third.do("SET GLOBAL wsrep_provider_options = 'gmcast.isolate=1'")
	third.watch().record("cut-off", "not in the primary component")
	w.sees(healthy, "needs 2 other synced nodes, and has 1)")
	l.Must(second.Stop())
	w.record("last-node", healthy, lastNode)
}
