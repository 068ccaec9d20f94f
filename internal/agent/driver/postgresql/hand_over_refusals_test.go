//go:build outside

package postgresql

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/replicante-io/playbooks/record"
	"github.com/replicante-io/playbooks/tests/drivertest"
)

// awaitPlan waits until the plan of a switchover to a member is refused with all texts, or passes if there are none.
func awaitPlan(h *drivertest.HandOverFleet, to *member, texts ...string) {
	h.T.Helper()
	h.Timeout.For(h.T, fmt.Sprintf("the plan says %q", texts), func() error {
		printed := h.Try("", nil, "plan", record.SwitchoverPlaybook, "-p", "to="+to.Name)
		all, fits := strings.Join(strings.Fields(printed.Stdout+printed.Stderr), " "), (printed.Exit == 0) == (len(texts) == 0) && !strings.Contains(printed.Stderr, "--override")
		for _, text := range texts {
			fits = fits && strings.Contains(all, text)
		}
		if !fits {
			return fmt.Errorf("it exits with %d, and says:\n%s%s", printed.Exit, printed.Stdout, printed.Stderr)
		} else if len(texts) > 0 {
			h.T.Logf("the operator reads:\n%s%s", printed.Stdout, printed.Stderr)
		}
		return nil
	})
}

// setBack changes a setting, and returns the function that resets it.
func (m *member) setBack(name, value string) func() {
	m.set(name, value)
	return func() {
		m.sql("ALTER SYSTEM RESET " + name)
		m.reload()
	}
}

func TestAHandOverThatWouldLoseSomethingIsRefusedUntilItIsCured(t *testing.T) {
	t.Parallel()
	l := newPlainLab(drivertest.NewLab(t), debian(t), 2, "wal_level = logical\narchive_mode = on").handingOver(findPrimary)
	h := l.Attach().WithWriters(l)
	defer h.ShowIfFailed()
	primary, successor, follower := l.members[0], l.members[1], l.members[2]
	statements := func(harm, cure string) func() func() {
		return func() func() {
			primary.sql(harm)
			return func() { primary.sql(cure) }
		}
	}
	rejects := func(m *member, line string) func() func() {
		return func() func() {
			rules, err := os.ReadFile(filepath.Join(m.data, "pg_hba.conf"))
			l.Must(err)
			write := func(text string) {
				l.WriteFile(m.Name+"/pg_hba.conf", text)
				m.reload()
			}
			write(line + "\n" + string(rules))
			return func() { write(string(rules)) }
		}
	}
	sets := func(m *member, name, value string) func() func() {
		return func() func() { return m.setBack(name, value) }
	}
	for _, c := range []struct {
		harm  func() (cure func())
		texts []string
	}{
		{statements("SELECT pg_create_logical_replication_slot('debezium', 'pgoutput')", "SELECT pg_drop_replication_slot('debezium')"), []string{"logical slots", "debezium"}},
		{statements("CREATE UNLOGGED TABLE public.sessions (n int)", "ALTER TABLE public.sessions SET LOGGED"), []string{"unlogged tables", "SET LOGGED"}},
		{statements("SELECT pg_create_physical_replication_slot('barman', true)", "SELECT pg_drop_replication_slot('barman')"), []string{"consumer:barman"}},
		{statements("ALTER ROLE replicator NOREPLICATION", "ALTER ROLE replicator REPLICATION"), []string{"could not replicate from pg-2"}},
		{rejects(successor, "host replication replicator all reject"), []string{"could not replicate from pg-2", "pg_hba.conf"}},
		{rejects(follower, "local all all reject"), []string{"pg-3: its administrative login fails"}},
		{sets(successor, "synchronous_commit", "off"), []string{"pg-2 would be less durable"}},
		{sets(primary, "archive_command", "cp %p /dev/null"), []string{"pg-2 would not archive WAL"}},
		{sets(successor, "synchronous_standby_names", "elsewhere"), []string{"would wait for ever"}},
		{sets(primary, "recovery_target_name", "left over"), []string{"it could promote itself again"}},
		{sets(primary, "max_connections", "20"), []string{"max_connections"}},
		{func() func() {
			stranger := l.standby(primary.address, false, "wal_level = logical")
			return stranger.stop
		}, []string{"pg-4", "has no agent with primary: hand_over"}},
	} {
		cure := c.harm()
		awaitPlan(h, successor, c.texts...)
		cure()
		awaitPlan(h, successor)
	}
	t.Log("an address in the file belongs to no member")
	whole := follower.Datastore
	follower.Datastore = strings.Replace(whole, "members: [", fmt.Sprintf("members: ['127.0.0.1:%d', ", l.Port()), 1)
	h.StartAgentOf(follower.Server)
	awaitPlan(h, successor, "remove it from datastore.hand_over.members")
	follower.Datastore = whole
	h.StartAgentOf(follower.Server)
	t.Log("doctor finds a decayed set-up without a plan")
	cure := statements("ALTER ROLE replicator PASSWORD 'rotated'", "ALTER ROLE replicator PASSWORD '"+drivertest.Password+"'")()
	h.JudgeCauses(drivertest.Cause{Code: record.FindingRestartRefused, Names: []string{"hand-over", "replicator"}})
	h.Refuses("could not replicate")
	cure()
	awaitPlan(h, successor)
	h.SwitchTo(successor.Server)
	h.Judge()
}

func TestAPrimaryWithBothChoicesStopsInPlaceOnlyWhileItsHandOverIsRefused(t *testing.T) {
	t.Parallel()
	l := newPlainLab(drivertest.NewLab(t), debian(t), 1, "").handingOver(findPrimary)
	for _, m := range l.members {
		m.Datastore = strings.Replace(m.Datastore, "primary: hand_over", "primary: [hand_over, in_place]", 1)
	}
	l.members[0].sql("CREATE UNLOGGED TABLE public.sessions AS SELECT 1 n")
	h := l.Attach().WithWriters(l)
	defer h.ShowIfFailed()
	restart := func(wantPrimary *member) {
		t.Helper()
		var run record.Run
		h.Read(&run, "run", "start", drivertest.Quick, "--yes")
		h.AwaitDone(run.ID)
		if got := h.AwaitSettled(); got != wantPrimary.Server || wantPrimary.sql("SELECT count(*) FROM public.sessions") != "1" {
			t.Fatalf("want %s to be the primary, with its table; got %s", wantPrimary.Name, got.Name)
		}
	}
	if plan := h.Do("plan", drivertest.Quick); !strings.Contains(plan, "unlogged") {
		t.Errorf("want the plan to say why the primary stops in place; got:\n%s", plan)
	}
	restart(l.members[0])
	l.members[0].sql("ALTER TABLE public.sessions SET LOGGED")
	restart(l.members[1])
	h.Judge()
}
