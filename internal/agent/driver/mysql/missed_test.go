//go:build outside

package mysql

import (
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/replicante-io/playbooks/internal/agent/driver"
	"github.com/replicante-io/playbooks/internal/agent/machine"
	"github.com/replicante-io/playbooks/record"
	"github.com/replicante-io/playbooks/tests/drivertest"
	"github.com/replicante-io/playbooks/tests/wait"
)

func (n *node) restartWith(options string) {
	n.lab.Must(n.Stop())
	n.addOptions(options)
	n.lab.Must(n.Start())
	n.await()
}

func (n *node) awaitRow(table string, value int) {
	wait.For(n.lab, n.Name+" has a row of "+table, func() error {
		return n.root.QueryRowContext(n.lab.Context(), "SELECT n FROM "+table+" WHERE n = ?", value).Scan(&value)
	})
}

func TestAReplicaThatHasMissedWritesStaysUnhealthy(t *testing.T) {
	t.Parallel()
	eachFlavor(t, func(in *drivertest.Lab, f flavor) {
		l := replicated(in, f, f.maria, "", "read_only", "read_only")
		primary, middle, last := l.nodes[0], l.nodes[1], l.nodes[2]
		follow := func() { // from the end of the middle's log
			end, err := (&server{client: middle.root, Variables: fields{"version": f.choose("10.11.0-MariaDB", strings.TrimPrefix(f.name, "MySQL "))}}).logEnd(t.Context())
			l.Must(err)
			last.do("STOP REPLICA; "+f.choose("CHANGE MASTER TO MASTER_PORT=%d, MASTER_LOG_FILE='bin.%06d', MASTER_LOG_POS=%d",
				"CHANGE REPLICATION SOURCE TO SOURCE_PORT=%d, SOURCE_LOG_FILE='bin.%06d', SOURCE_LOG_POS=%d")+"; START REPLICA", middle.port, end.File, end.Offset)
		}
		follow()
		fleet := l.Attach()
		defer fleet.ShowIfFailed()
		awaitReason := func(key record.ReasonKey) {
			fleet.AwaitNode(last.Server, "has only the reason "+string(key), func(n record.Node) bool {
				return n.Status == record.StatusUnhealthy && len(n.StatusReasons()) == 1 && n.StatusReasons()[0].Key == key
			})
		}
		row, relays := 0, f.choose("log_slave_updates", "log_replica_updates")
		miss := func() {
			fleet.AwaitHealthy()
			middle.restartWith(relays + "=OFF")
			row++
			primary.do("INSERT INTO shop.written VALUES (%d)", row)
			middle.awaitRow("shop.written", row)
			wait.Until(t, "the agent has saved the gap", func() bool {
				saved, _ := os.ReadFile(filepath.Join(fleet.Dir, fleet.Agents[last.Name].Name, "datastore.json"))
				return strings.Contains(string(saved), "missed")
			})
			middle.restartWith(relays + "=ON")
			awaitReason(record.ReasonMissedWrites)
		}

		l.Log("neither a restart nor a new table hides the gap, and a person accepts it")
		miss()
		last.restartWith("")
		fleet.StartAgentOf(last.Server)
		primary.do("TRUNCATE shop.written; INSERT INTO shop.written VALUES (100)")
		last.awaitRow("shop.written", 100)
		fleet.StartAgentOf(last.Server)
		fleet.AwaitNode(last.Server, "has its new agent", func(n record.Node) bool { return n.AgentURL == fleet.Agents[last.Name].URL })
		awaitReason(record.ReasonMissedWrites)
		fleet.Do("node", "release", last.Name)
		awaitReason(record.ReasonMissedWrites)
		fleet.Do("node", "release", last.Name, "--force", "--reason", "the table has been emptied")
		fleet.StartAgentOf(last.Server)

		l.Log("a dump replaces the data")
		miss()
		last.do("STOP REPLICA; SET sql_log_bin = 0; DROP TABLE shop.written; CREATE TABLE shop.written (n int PRIMARY KEY); "+
			"INSERT INTO shop.written VALUES (100), (%d); SET sql_log_bin = 1", row)
		follow()
		fleet.AwaitHealthy()
	})
}

func TestAFilterThatOnlyACommandHasSetRefusesTheRestart(t *testing.T) {
	t.Parallel()
	eachFlavor(t, func(in *drivertest.Lab, f flavor) {
		l := replicated(in, f, true, "", "read_only")
		replica := l.nodes[1]
		w := replica.watch()
		want := func(when string, kinds ...record.HarmKind) {
			var restart driver.Restart
			restart.Facts.PID, _ = machine.Listener(replica.address())
			got, err := w.Driver.(*mysql).Predict(t.Context(), restart)
			l.Must(err)
			if !slices.EqualFunc(got.Harms, kinds, func(h record.Harm, kind record.HarmKind) bool { return h.Kind == kind }) {
				l.Errorf("%s: want %v; got %+v", when, kinds, got.StartReport)
			}
		}
		setFilter := func(rules string) {
			replica.do("STOP REPLICA; "+f.choose("SET GLOBAL replicate_ignore_table = '%s'", "CHANGE REPLICATION FILTER replicate_ignore_table = (%s)")+"; START REPLICA", rules)
		}
		setFilter("shop.own,shop.cache")
		want("no file has the filter", record.HarmLosesData)
		l.nodes[0].do("%s", strings.ReplaceAll(f.choose(optionalRights, mysqlFilterRights), "ACCOUNT", "replicante"))
		w.sees(healthy)
		replica.addOptions("replicate_ignore_table=shop.own")
		want("a file has half of it", record.HarmLosesData)
		replica.addOptions(f.choose("skip_slave_start", "skip_replica_start"))
		want("replication would stay stopped", record.HarmCannotFollow)
		replica.addOptions("replicate-ignore-table=shop.cache")
		want("a file has all of it")
		replica.restartWith("")
		replica.editFile(func(old string) string { return strings.ReplaceAll(old, "replicate-ignore-table=shop.cache", "") })
		replica.do("START REPLICA")
		want("an edit removes a rule")
	})
}

func TestAReplicaReconnectsAtOnceToItsRestartedPrimary(t *testing.T) {
	t.Parallel()
	eachFlavor(t, func(in *drivertest.Lab, f flavor) {
		l := replicated(in, f, true, "", "read_only")
		replica := l.nodes[1]
		replica.do("STOP REPLICA; %s; START REPLICA", f.choose("CHANGE MASTER TO MASTER_CONNECT_RETRY=3600", "CHANGE REPLICATION SOURCE TO SOURCE_CONNECT_RETRY=3600"))
		above, w := l.nodes[0].watch(), replica.watch()
		w.sees(healthy)
		above.restart(func() { w.sees("it is not connected to its source, after error") })
		saved := above.Get(noteBefore)
		above.finish("")
		above.warned()
		w.sees(healthy)

		l.Log("an agent has died between its two statements")
		replica.do("STOP REPLICA IO_THREAD")
		l.Must(above.Set(noteBefore, saved))
		l.Must(above.Set(noteWaking+"2", "true"))
		above.finish("")
		w.sees(healthy)
	})
}
