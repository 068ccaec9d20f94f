//go:build outside

package mysql

import (
	"database/sql"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/replicante-io/playbooks/agent/wire"
	"github.com/replicante-io/playbooks/record"
	"github.com/replicante-io/playbooks/tests/drivertest"
	"github.com/replicante-io/playbooks/tests/wait"
)

func TestAGroupIsRestartedWithoutALoss(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		version, name, mode string
		only                []string
	}{
		{"8.4", "one primary", "", nil},
		{"8.0", "one primary", "", drivertest.Basics("switchover")},
		{"8.0", "several primaries", multiPrimary, drivertest.Basics("primary killed")},
	} {
		t.Run(c.version+" with "+c.name, func(t *testing.T) {
			t.Parallel()
			topology := drivertest.Topology{Name: "MySQL " + c.version + " in a group with " + c.name, FailsOver: true, Only: c.only, Measured: c.version == "8.4",
				Start: func(l *drivertest.Lab) drivertest.Cluster {
					return grouped(l, mySQL(t, c.version), c.mode, c.mode, c.mode+notAtStart)
				}}
			if c.mode == "" {
				topology.Elections, topology.HandOverPoints = 1, 2
			}
			drivertest.Run(t, topology)
		})
	}
}

func TestAGroupsFaultsAreSeenAndLoseNothing(t *testing.T) {
	t.Parallel()
	type trial = drivertest.FaultTrial
	start := func(l *drivertest.Lab) drivertest.Direct { return grouped(l, mySQL(t, "8.4"), "", "", "") }
	primary := func(tr *trial) *node { return tr.Cluster.(*groupLab).nodeOf(tr.Primary) }
	drivertest.RunFaults(t, []drivertest.Fault{
		{Name: "a member has left", Start: start, Names: []string{"db-3", "it is not in its group"}, Inject: func(tr *trial) func() error {
			other := tr.Cluster.(*groupLab).nodes[2]
			other.do("STOP GROUP_REPLICATION")
			return func() error { other.join(); return nil }
		}},
		{Name: "the right is missing", Start: start, Names: []string{"GROUP_REPLICATION_ADMIN"}, Inject: func(tr *trial) func() error {
			n := primary(tr)
			n.do("REVOKE GROUP_REPLICATION_ADMIN ON *.* FROM replicante")
			return func() error { n.do("GRANT GROUP_REPLICATION_ADMIN ON *.* TO replicante"); return nil }
		}},
	}...)
}

func TestNoSlowMemberOrOpenTransactionSpoilsAGroupsHandOver(t *testing.T) {
	t.Parallel()
	for _, version := range []string{"8.0", "8.4"} { // their defaults of group_replication_consistency differ
		t.Run(version, func(t *testing.T) {
			t.Parallel()
			l := grouped(drivertest.NewLab(t), mySQL(t, version), memberWeight+"=80", "", memberWeight+"=90\nperformance_schema_consumer_events_stages_current=ON")
			handOver := func(from *node, n int) (*sql.Tx, <-chan error) {
				w := from.watch()
				w.sees(healthy, spare, "role=PRIMARY")
				open, err := from.app.BeginTx(t.Context(), nil)
				l.Must(err)
				_, err = open.ExecContext(t.Context(), "INSERT INTO shop.written VALUES (?)", n)
				l.Must(err)
				ended := make(chan error, 1)
				go func() { ended <- w.Driver.(*mysql).HandOver(t.Context(), w) }()
				return open, ended
			}

			open, ended := handOver(l.nodes[0], 1)
			l.Must(<-ended)
			if open.Commit() == nil || !slices.Equal(l.Primaries(t.Context()), l.Servers[2:]) {
				t.Error("want the transaction ended, and the member with the highest weight as the primary")
			}

			t.Log("a client writes to the new primary before a slow member has heard of it")
			open, ended = handOver(l.nodes[2], 2)
			wait.Until(t, "the group waits for the transaction", func() bool {
				return l.nodes[2].root.QueryRowContext(t.Context(), "SELECT 1 FROM performance_schema.events_stages_current "+
					"WHERE event_name LIKE '%waiting for pending transactions%'").Scan(new(int)) == nil
			})
			thaw := l.nodes[1].Freeze()
			slow := time.AfterFunc(3*time.Second, thaw) // the group would expel it after 10 s
			defer slow.Stop()
			_ = open.Rollback() // on a busy machine, the timeout may have ended it
			wait.For(t, "the new primary takes a write", func() error { return l.WriteOn(t.Context(), l.Servers[0], 3) })
			l.Must(<-ended)
			wait.Until(t, "the old primary has the write, or has left", func() bool {
				return l.nodes[2].memberState(t.Context()) != online ||
					l.nodes[2].root.QueryRowContext(t.Context(), "SELECT 1 FROM shop.written WHERE n = 3").Scan(new(int)) == nil
			})
			if state := l.nodes[2].memberState(t.Context()); state != online {
				t.Fatalf("want the old primary to stay in its group; it is %s", state)
			}

			if version == "8.0" {
				t.Log("the agent may not close an administrator's transaction, so the group waits for it")
				open, err := l.nodes[0].root.BeginTx(t.Context(), nil)
				l.Must(err)
				_, err = open.ExecContext(t.Context(), "INSERT INTO shop.written VALUES (5)")
				l.Must(err)
				committed := make(chan error, 1)
				defer time.AfterFunc((openSeconds+3)*time.Second, func() { committed <- open.Commit() }).Stop()
				for _, from := range []*node{l.nodes[0], l.nodes[2]} {
					w := from.watch()
					w.sees(healthy, spare, "role=PRIMARY")
					l.Must(w.Driver.(*mysql).HandOver(t.Context(), w))
				}
				l.Must(<-committed)
			}

			t.Log("only the agent's own closing of transactions needs the right to see them")
			l.nodes[0].do("REVOKE SELECT (thread_id, state, timer_wait) ON performance_schema.events_transactions_current FROM replicante")
			w := l.nodes[0].watch()
			w.sees(healthy, "role=PRIMARY")
			if err := w.Driver.(*mysql).CheckHandOver(t.Context()); (err != nil) != (version == "8.0") {
				t.Errorf("want a refusal only with EVENTUAL; got %v", err)
			}

			t.Log("a member that has left after an error turns offline_mode on in 8.4, and the driver still sees it")
			n := l.nodes[1]
			n.do("SET GLOBAL super_read_only = OFF; SET sql_log_bin = 0; INSERT INTO shop.written VALUES (4); SET sql_log_bin = 1; SET GLOBAL super_read_only = ON")
			l.nodes[0].do("INSERT INTO shop.written VALUES (4)")
			n.watch().sees("it has left its group after an error")
		})
	}
}

func TestAGroupsLastOldPrimaryLeavesInAnUpgrade(t *testing.T) {
	t.Parallel()
	l := grouped(drivertest.NewLab(t), mySQL(t, "8.0"), "", "", "")
	f := l.Attach()
	defer f.ShowIfFailed()
	f.AwaitHealthy()
	newer := mySQL(t, "8.4").program
	for _, n := range l.nodes {
		n.Command[slices.Index(n.Command, l.program)] = newer
	}
	writer := drivertest.StartWriter(l, 50*time.Millisecond)
	defer writer.Stop()
	var run record.Run
	f.Read(&run, "run", "start", drivertest.Quick, "--yes")
	f.AwaitDone(run.ID)
	writer.Stop()
	log := l.Servers[0].Log()
	if left := strings.Index(log, "Plugin 'group_replication' has been stopped"); left < 0 || left > strings.Index(log, "Received SHUTDOWN") {
		t.Error("want the primary to leave the group before its stop")
	}
	wait.For(t, "all writes are everywhere", func() error {
		stored, err := l.Written(t.Context())
		if lost := writer.Lost(stored, func(time.Time) bool { return false }); err == nil && (len(lost) > 0 || writer.Count() == 0) {
			t.Errorf("want all of %d writes; lost %v", writer.Count(), lost)
		}
		return err
	})
	for _, s := range l.Servers {
		if version := f.Node(s).StoreVersion; !strings.HasPrefix(version, "8.4.") {
			t.Errorf("want %s on 8.4; got %s", s.Name, version)
		}
	}
}

func TestAMemberComesBackToItsGroupExactlyIfTheDriverIsSilent(t *testing.T) {
	t.Parallel()
	l := grouped(drivertest.NewLab(t), mySQL(t, "8.4"), "", "", notAtStart)
	n, w := l.nodes[2], l.nodes[2].watch()
	l.nodes[0].do("GRANT SELECT ON mysql.plugin TO replicante")
	var original string
	n.editFile(func(old string) string { original = old; return old })
	if said := w.foresee(); !strings.HasPrefix(said, "warning: it would not join its group by itself") || strings.Contains(said, "\n") {
		t.Errorf("want only a warning; got %s", said)
	}
	w.restart(func() { l.nodes[0].do("INSERT INTO shop.written VALUES (1)") })
	wait.For(t, "the driver lets it join", func() error { return w.Finish(t.Context(), w) })
	for _, c := range []struct {
		edit  func(string) string
		want  string
		shows func() bool // after the start, and START GROUP_REPLICATION
	}{
		{strings.NewReplacer("super_read_only=ON\n", "").Replace, "writable_replica: " + groupAtStart, nil},
		{strings.NewReplacer("plugin_load_add=group_replication.so", "", "group_replication_", "loose_group_replication_").Replace, "own_cluster: group_replication", nil},
		{strings.NewReplacer("8a94f357", "9a94f357").Replace, "against_members: " + groupName, nil},
		{func(old string) string { return old + multiPrimary }, "against_members: ", func() bool { return n.memberState(t.Context()) == offline }},
		{func(old string) string { return old + groupBootstrap + "=ON\n" }, "own_cluster: " + groupBootstrap, func() bool { return n.writable(t.Context()) }},
	} {
		w.sees(healthy)
		n.editFile(func(string) string { return c.edit(original) })
		if said := w.foresee(); !strings.HasPrefix(said, c.want) {
			t.Errorf("want %q; got %s", c.want, said)
		}
		if c.shows != nil {
			w.restart(func() {})
			if strings.Contains(c.want, groupBootstrap) {
				w.finish("the agent does not start Group Replication")
			}
			_, _ = n.root.ExecContext(t.Context(), "START GROUP_REPLICATION")
			wait.Until(t, "the harm shows: "+c.want, c.shows)
		}
		if strings.Contains(c.want, groupBootstrap) {
			w.sees("it is in a group of its own")
			return
		}
		n.editFile(func(string) string { return original })
		if c.shows != nil {
			l.Restart(n.Server)
			n.join()
		}
	}
}

func TestARunBringsBackACrashedMemberButNoneThatHadLeft(t *testing.T) {
	t.Parallel()
	l := grouped(drivertest.NewLab(t), mySQL(t, "8.4"), "", "", notAtStart)
	f := l.Attach()
	defer f.ShowIfFailed()
	f.AwaitHealthy()
	n := l.nodes[2]
	crashAndRestart := func() string {
		n.Kill()
		wait.Until(t, "the crash shows", func() bool { return f.Node(n.Server).Status == wire.StatusUnavailable })
		var run record.Run
		f.Read(&run, "run", "start", drivertest.Quick, "--node", n.Name, "--yes")
		return run.ID
	}
	f.AwaitDone(crashAndRestart())
	if state := n.memberState(t.Context()); state != online {
		t.Fatalf("want the crashed member back in its group; it is %s", state)
	}

	isOutside := func() bool {
		return strings.Contains(f.Try("", nil, "node", "get", n.Name).Stdout, "it is not in its group")
	}
	n.do("STOP GROUP_REPLICATION")
	wait.Until(t, "the agent sees that it has left", isOutside)
	crashAndRestart()
	wait.Until(t, "it runs again, outside its group", isOutside)
}

func TestAMemberWithoutAStoredRecoveryLoginIsRefused(t *testing.T) {
	t.Parallel()
	l := grouped(drivertest.NewLab(t), mySQL(t, "8.4"), "", "")
	n, w := l.nodes[1], l.nodes[1].watch()
	n.do("STOP GROUP_REPLICATION; RESET REPLICA ALL FOR CHANNEL 'group_replication_recovery'; START GROUP_REPLICATION USER='copier', PASSWORD='copier-password'")
	if said := w.foresee(); !strings.HasPrefix(said, "cannot_follow: group_replication_recovery") {
		t.Errorf("want a refusal; got %s", said)
	}
	w.restart(func() { l.nodes[0].do("INSERT INTO shop.written VALUES (1)") })
	w.sees("it has left its group after an error")
	l.nodes[0].watch().sees("last member of its group")
}

func TestAGroupsLostMajorityIsOneFindingAndIsLeftToAPerson(t *testing.T) {
	t.Parallel()
	l := grouped(drivertest.NewLab(t), mySQL(t, "8.4"), "", notAtStart, notAtStart)
	f := l.Attach()
	defer f.ShowIfFailed()
	f.AwaitHealthy()
	f.NoteSetUp()
	for _, s := range l.Servers[1:] {
		s.Kill()
	}
	f.JudgeCauses(drivertest.Cause{Code: record.FindingServerDown, Names: []string{"db-2", "db-3"}, Folds: record.FindingWritesDown})
	for _, s := range l.Servers[1:] {
		l.Must(s.Start())
	}
	f.JudgeCauses(drivertest.Cause{Code: record.FindingWritesDown})
	wait.ForText(t, "group_replication_force_members", func() string { return f.Try("", nil, "doctor", "-o", "wide").Stdout })
	if l.nodes[1].memberState(t.Context()) != offline {
		t.Error("want the agents to leave the members alone")
	}
	l.nodes[0].do("SET GLOBAL group_replication_force_members = '%s'", l.group[0])
	wait.For(t, "the forced membership has ended", func() error {
		_, err := l.nodes[0].root.ExecContext(t.Context(), "SET GLOBAL group_replication_force_members = ''")
		return err
	})
	l.nodes[1].join()
	l.nodes[2].join()
	f.AwaitHealthy()
	f.JudgeRepair()
}
