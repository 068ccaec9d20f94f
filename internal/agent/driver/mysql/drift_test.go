//go:build outside

package mysql

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/replicante-io/playbooks/internal/agent/driver"
	"github.com/replicante-io/playbooks/internal/agent/machine"
	"github.com/replicante-io/playbooks/record"
	"github.com/replicante-io/playbooks/tests/drivertest"
)

func (l *lab) WrittenOn(ctx context.Context, s *drivertest.Server) (map[int]bool, error) {
	at := slices.Index(l.Servers, s)
	return (&lab{nodes: l.nodes[at : at+1]}).Written(ctx)
}

func (n *node) editFile(edit func(string) string) {
	content, err := os.ReadFile(filepath.Join(n.lab.Dir, n.Name, "my.cnf"))
	n.lab.Must(err)
	n.lab.WriteFile(n.Name+"/my.cnf", edit(string(content)))
}

func (n *node) addOptions(lines string) {
	n.editFile(func(old string) string { return old + "\n[mysqld]\n" + lines + "\n" })
}

// withDebianFiles restarts the servers with Debian's installed configuration, followed by the lab's own paths and ports.
func (l *lab) withDebianFiles() *lab {
	for _, n := range l.nodes {
		n.editFile(func(old string) string { return "!include /etc/mysql/mariadb.cnf\n" + old + "pid_file=server.pid\n" })
		l.Must(n.Stop())
		l.Must(n.Start())
		n.await()
	}
	return l
}

// lastNodeWrites is a Galera cluster whose client stays on one side of a split.
type lastNodeWrites struct{ *lab }

func (l lastNodeWrites) Write(ctx context.Context, n int) error {
	return (&lab{nodes: l.nodes[len(l.nodes)-1:]}).Write(ctx, n)
}

// The advice that the driver gives about option files.
var (
	addBelow = drivertest.Advice{Pattern: `Add (\w+ = \w+) below (\S+):(\d+)\.`, Follow: func(f *drivertest.Fleet, _ drivertest.Cluster, parts []string) {
		editLine(f, parts[1], parts[2], func(old string) string { return old + "\n" + parts[0] })
	}}
	removeOption = drivertest.Advice{Pattern: `Remove \w+ from (\S+):(\d+)\.`, Follow: func(f *drivertest.Fleet, _ drivertest.Cluster, parts []string) {
		f.RemoveLine(parts[0], parts[1])
	}}
	listAllNodes = drivertest.Advice{Pattern: `[Ll]ist all nodes in (?:\w+ in )?(/\S+):(\d+)`, Follow: func(f *drivertest.Fleet, c drivertest.Cluster, parts []string) {
		editLine(f, parts[0], parts[1], func(old string) string { return old + strings.Join(c.(lastNodeWrites).group, ",") })
	}}
)

func editLine(f *drivertest.Fleet, path, number string, edit func(string) string) {
	n, err := strconv.Atoi(number)
	f.Must(err)
	f.EditFile(path, func(lines []string) []string {
		lines[n-1] = edit(lines[n-1])
		return lines
	})
}

func TestAReplicaIsRefusedExactlyIfItWouldStartWritable(t *testing.T) {
	t.Parallel()
	eachFlavor(t, func(in *drivertest.Lab, f flavor) {
		l := replicated(in, f, true, "", "")
		replica := l.nodes[1]
		w := replica.watch()
		var original string
		replica.editFile(func(old string) string { original = old; return old })
		for _, lines := range []string{"", "read-only", "read_only=1\nloose-read_only=OFF", "[mariadb]\nread_only", "[client]\nread_only", "loose_super_read_only=ON"} {
			replica.do("SET GLOBAL read_only = ON")
			replica.editFile(func(string) string { return original + lines + "\n" })
			pid, err := machine.Listener(replica.address())
			l.Must(err)
			var facts driver.Facts
			facts.PID = pid
			got, err := w.Driver.(*mysql).Predict(l.Context(), driver.Restart{Facts: facts})
			l.Must(err)
			l.Must(replica.Stop())
			l.Must(replica.Start())
			replica.await()
			refused, writable := harmOf(got.Harms) == record.HarmWritableReplica, replica.writable(l.Context())
			if refused != writable {
				l.Errorf("with %q: want a refusal only if the replica starts writable (it does: %t); got %+v", lines, writable, got)
			}
		}
	})
}

func TestARestartOfReplicationHoldsNoSurprise(t *testing.T) {
	t.Parallel()
	maria := func(l *drivertest.Lab) drivertest.Copies {
		return replicated(l, mariaDB(l.T), true, "", "read_only").withDebianFiles()
	}
	oracle := func(l *drivertest.Lab) drivertest.Copies {
		return replicated(l, mySQL(l.T, "8.4"), true, "super_read_only", "super_read_only")
	}
	drifts := []drivertest.Drift{
		{Name: "MariaDB untouched", Start: maria},
		{Name: "MySQL untouched", Start: oracle},
		{Name: "MariaDB with variables on the primary", Start: maria,
			Apply: func(_ *drivertest.Fleet, c drivertest.Copies) {
				c.(*lab).nodes[0].do("SET GLOBAL max_connections = 77, init_slave = 'DO \"%s\"'", drivertest.Password)
				c.(*lab).nodes[0].addOptions("wait_timeout=999")
			},
			Names:   []string{"max_connections db-1 77", "init_slave db-1 (hidden)"},
			Changes: map[string]string{"max_connections": "151", "init_slave": "", "wait_timeout": "999"}},
		{Name: "MySQL with variables on a replica", Start: oracle,
			Apply: func(_ *drivertest.Fleet, c drivertest.Copies) {
				c.(*lab).nodes[1].do("SET GLOBAL slow_query_log = ON, GLOBAL wait_timeout = 999; SET PERSIST_ONLY back_log = 99, report_password = '%s'", drivertest.Password)
			},
			Names:   []string{"slow_query_log db-2 ON", "back_log db-2 151 99", "report_password db-2 (hidden)", "has changed wait_timeout"},
			Changes: map[string]string{"slow_query_log": "OFF", "back_log": "99", "report_password": "", "wait_timeout": "28800"}},
	}
	for name, start := range map[string]func(*drivertest.Lab) drivertest.Copies{"MariaDB": maria, "MySQL": oracle} {
		drifts = append(drifts, drivertest.Drift{Name: name + " with read_only set at run time", Start: start, Harm: record.HarmWritableReplica,
			Apply: func(_ *drivertest.Fleet, c drivertest.Copies) {
				replica := c.(*lab).nodes[1]
				replica.editFile(func(old string) string { return regexp.MustCompile(`\w*read_only\n`).ReplaceAllString(old, "") })
				replica.do("SET GLOBAL read_only = ON")
			},
			Advice: []drivertest.Advice{addBelow}})
	}
	for i := range drifts {
		d := &drifts[i]
		d.PartlyChecked, d.Then = strings.Contains(d.Name, "MySQL with variables"), drivertest.AllCompared
	}
	drivertest.RunDrifts(t, drifts...)
}

func TestARestartOfGaleraHoldsNoSurprise(t *testing.T) {
	t.Parallel()
	start := func(l *drivertest.Lab) drivertest.Copies { return lastNodeWrites{clustered(l, 3, "")} }
	empty := drivertest.Drift{Name: "an empty address on the founder", Start: start, PartlyChecked: true, Harm: record.HarmOwnCluster,
		Apply: func(_ *drivertest.Fleet, c drivertest.Copies) {
			c.(lastNodeWrites).nodes[0].addOptions("wsrep_cluster_address=gcomm://")
		},
		Names: []string{clusterAddress, "db-1/my.cnf:"}}
	forced := drivertest.Drift{Name: "a forced bootstrap on another node", Start: start, PartlyChecked: true, Harm: record.HarmOwnCluster,
		Apply: func(f *drivertest.Fleet, c drivertest.Copies) {
			n := c.(lastNodeWrites).nodes[1]
			n.addOptions("!includedir " + filepath.Dir(f.Lab.WriteFile("conf.d/rescue.cnf", "[galera]\nwsrep-new-cluster\n")))
			n.OnStop(func() {
				f.Lab.Command("sed", "-i", "s/safe_to_bootstrap: 0/safe_to_bootstrap: 1/", "db-2/data/grastate.dat")
			})
		},
		Names: []string{newCluster, "rescue.cnf:2"},
		Then: func(f *drivertest.Fleet, _ drivertest.Copies, run record.Run) {
			f.Timeout.Until(f.T, "a node's record has the harm", func() bool {
				return slices.ContainsFunc(f.RunNodes(run.ID), func(n record.RunNode) bool {
					return n.StartReport() != nil && harmOf(n.StartReport().Harms) == record.HarmOwnCluster
				})
			})
		}}
	off := drivertest.Drift{Name: "Galera is turned off", Start: start, PartlyChecked: true, Harm: record.HarmOwnCluster, Names: []string{"wsrep_on"},
		Apply: func(_ *drivertest.Fleet, c drivertest.Copies) { c.(lastNodeWrites).nodes[1].addOptions("wsrep_on=OFF") }}
	drivertest.RunDrifts(t, drivertest.Drift{Name: "untouched", Start: start, PartlyChecked: true, Then: drivertest.AllCompared},
		empty, empty.Advised(listAllNodes), forced, forced.Advised(removeOption), off)
}

func TestAGaleraFounderIsRestartedOnceItsFileListsTheNodes(t *testing.T) {
	t.Parallel()
	l := clustered(drivertest.NewLab(t), 3, "")
	founder := l.nodes[0]
	for _, n := range slices.Backward(l.nodes) {
		l.Must(n.Stop())
	}
	founder.addOptions(clusterAddress + "=gcomm://")
	for _, n := range l.nodes {
		l.Must(n.Start())
		n.await()
	}
	l.awaitSynced()
	f := l.Attach()
	defer f.ShowIfFailed()
	f.Follow(listAllNodes, lastNodeWrites{l}, "plan", drivertest.Quick)
	f.AwaitHealthy()
	var run record.Run
	f.Read(&run, "run", "start", drivertest.Quick, "--yes")
	f.AwaitDone(run.ID)
	if size := founder.status(t.Context(), "wsrep_cluster_size"); size != "3" {
		t.Errorf("want the founder back in a cluster of 3; got %s", size)
	}
}

func TestOlderDataAndAForeignSourceAreSeenAfterTheStart(t *testing.T) {
	t.Parallel()
	eachFlavor(t, func(in *drivertest.Lab, f flavor) {
		l := replicated(in, f, false, "", "performance_schema=OFF")
		replica, stranger := l.nodes[1], l.add("log_bin=bin", nil)
		stranger.createSchema(f.choose(mariaRights, mysqlRights))
		expect := func(w *watcher, harm record.HarmKind, meanwhile func()) {
			w.sees(healthy)
			m := w.Driver.(*mysql)
			before, err := m.Snapshot(l.Context())
			l.Must(err)
			w.restart(meanwhile)
			after, err := m.Snapshot(l.Context())
			l.Must(err)
			if got := m.Review(before, after); harmOf(got) != harm {
				l.Errorf("want the harm %q; got %+v from %v and %v", harm, got, before.Facts, after.Facts)
			}
		}
		w := stranger.watch()
		expect(w, "", func() { l.Command("cp", "-a", "db-3/data", "db-3/old") })
		stranger.do("CREATE TABLE shop.large AS SELECT REPEAT('x', 1000000) AS x")
		expect(w, "", func() {})
		expect(w, record.HarmLosesData, func() { stranger.addOptions("datadir=" + l.Dir + "/db-3/old") })

		w = replica.watch()
		replica.do("SET GLOBAL max_connections = 77")
		if got, err := w.Driver.(*mysql).Predict(l.Context(), driver.Restart{}); err != nil || !strings.Contains(fmt.Sprint(got.Changes), "max_connections 77") {
			l.Errorf("want max_connections predicted without the performance schema; got %+v, %v", got, err)
		}
		expect(w, record.HarmForeignSource, func() {
			statement := fmt.Sprintf(f.choose("CHANGE MASTER TO MASTER_PORT=%d;\n", "CHANGE REPLICATION SOURCE TO SOURCE_PORT=%d;\n"), stranger.port)
			replica.addOptions("skip_slave_start\ninit_file=" + l.WriteFile("stale.sql", statement))
		})
	})
}

func TestMariaDBReadsTheOptionCasesAsTheDriverDoes(t *testing.T) {
	t.Parallel()
	l, program := drivertest.NewLab(t), mariaDB(t).program
	release := regexp.MustCompile(`\d+\.\d+`).FindString(l.Command(program, "--version"))
	for _, c := range optionCases {
		if c.doubt != "" {
			continue
		}
		printed := l.Command(slices.Concat([]string{program}, c.write(t, release), []string{"--datadir=" + l.Dir, "--help", "--verbose"})...)
		got := strings.Fields(strings.Join(regexp.MustCompile(`(?m)^wsrep-(cluster-address|new-cluster) .*`).FindAllString(printed, -1), " "))
		if want := []string{"wsrep-cluster-address", "gcomm://" + c.nodes, "wsrep-new-cluster", strings.ToUpper(fmt.Sprint(c.bootstraps))}; !slices.Equal(got, want) {
			t.Errorf("%s: want %q; got %q", c.name, want, got)
		}
	}
}
