//go:build outside

package postgresql

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/replicante-io/playbooks/agent/wire"
	"github.com/replicante-io/playbooks/internal/agent/driver"
	"github.com/replicante-io/playbooks/internal/agent/driver/pg"
	"github.com/replicante-io/playbooks/internal/agent/driver/recorded"
	"github.com/replicante-io/playbooks/internal/agent/driver/statustest"
	"github.com/replicante-io/playbooks/record"
	"github.com/replicante-io/playbooks/tests/drivertest"
	"github.com/replicante-io/playbooks/tests/testenv"
)

// littleWAL makes three segments of 16 MB much WAL.
const littleWAL = "min_wal_size = 32MB\nmax_wal_size = 32MB\nwal_level = logical"

// fillSegments writes WAL segments. It waits for the given standbys after each, and ends with a checkpoint that removes the old ones.
func (m *member) fillSegments(count int, standbys ...*member) {
	for range count {
		m.write()
		m.sql("SELECT pg_switch_wal()")
		m.write()
		for _, standby := range standbys {
			standby.awaitSQL("SELECT pg_last_wal_replay_lsn() >= '"+m.sql("SELECT pg_current_wal_flush_lsn()")+"'", "t")
		}
	}
	m.sql("CHECKPOINT")
}

// runsOn returns advice that is a statement for a server. The only group of the pattern matches the statement.
func runsOn(m *member, pattern string) drivertest.Advice {
	return drivertest.Advice{Pattern: pattern, Follow: func(_ *drivertest.Fleet, _ drivertest.Cluster, parts []string) { m.sql(parts[0]) }}
}

const onUpstream = `[Rr]un (SELECT .*?\)) on that server`

func TestAnInactiveSlotThatHoldsMuchWALIsAFinding(t *testing.T) {
	t.Parallel()
	l := newLab(drivertest.NewLab(t), debian(t), littleWAL)
	primary := l.members[0]
	standby := l.standby(primary.address, true, littleWAL)
	primary.sql("SELECT pg_create_physical_replication_slot('never_used')") // holds nothing
	primary.sql("SELECT pg_create_logical_replication_slot('cdc', 'pgoutput')")
	standby.sql("SELECT pg_create_physical_replication_slot('retired', true)")
	fleet := l.withAgents(", primary: in_place").Attach()
	fleet.AwaitHealthy()
	primary.driver().Await("ignores a slot that holds little", statustest.Free)
	fleet.JudgeCauses()

	primary.fillSegments(4, standby)
	logical := drivertest.Cause{Code: record.FindingRestartRisky, Names: []string{"holds much WAL on node pg-1", "logical slot cdc", "MB of WAL", "loses the changes"}}
	physical := drivertest.Cause{Code: record.FindingRestartRisky, Names: []string{"holds much WAL on node pg-2", "physical slot retired", "MB of WAL", "new base backup"}}
	fleet.JudgeCauses(logical, physical)
	fleet.AwaitDone(fleet.RestartOnly(standby.Server))

	const drop = `run (SELECT .*?\)) on this server`
	fleet.Follow(runsOn(standby, drop), nil, "node", "get", standby.Name)
	fleet.JudgeCauses(logical)
	fleet.Follow(runsOn(primary, drop), nil, "doctor")
	fleet.JudgeRepair()
}

func TestTheSlotOfAHeldStandbyIsNoFinding(t *testing.T) {
	t.Parallel()
	l := newLab(drivertest.NewLab(t), debian(t), littleWAL)
	primary := l.members[0]
	held, other := l.standby(primary.address, true, ""), l.standby(primary.address, true, "")
	fleet := l.withAgents(", primary: in_place").Attach()
	fleet.AwaitHealthy()
	fleet.Do("node", "hold", held.Name)
	held.stop()
	primary.fillSegments(4, other)
	fleet.AwaitNode(primary.Server, "reports the slot", func(n record.Node) bool { return len(n.LastingReasons()) == 1 })

	// This fault needs as long to become a finding as the slot would.
	other.sql("SELECT pg_wal_replay_pause()")
	primary.write()
	fleet.JudgeCauses(drivertest.Cause{Code: record.FindingNodeUnhealthy, Names: []string{"paused"}})
	other.sql("SELECT pg_wal_replay_resume()")
	held.startAgain()
	fleet.Do("node", "release", held.Name)
	fleet.JudgeRepair()
}

func TestEachVersionShowsItsInactiveAndMissingSlots(t *testing.T) {
	t.Parallel()
	inVersions(t, func(t *testing.T, l *lab, primary *member) {
		primary.set("min_wal_size", "32MB")
		primary.set("max_wal_size", "32MB")
		standby := l.standby(primary.address, true, "")
		primary.sql("SELECT pg_create_physical_replication_slot('retired', true)")
		primary.fillSegments(4, standby)
		top := primary.driver()
		primary.sql(top.AwaitAdvice(`run (.*'retired'.*) on this server`)[0])
		top.Await("needs no operator", statustest.Free)

		standby.stop()
		primary.sql("SELECT pg_drop_replication_slot('pg_2')")
		standby.startAgain()
		standby.driver().AwaitStatus(wire.StatusUnhealthy, "lacks the slot pg_2")
	})
}

func TestAStandbyNamesTheSlotThatItsUpstreamLacks(t *testing.T) {
	t.Parallel()
	l := newLab(drivertest.NewLab(t), debian(t), "")
	primary := l.members[0]
	middle := l.standby(primary.address, true, "")
	last := l.standby(middle.address, true, "")
	fleet := l.withAgents(", primary: in_place").Attach()
	fleet.AwaitHealthy()
	fleet.JudgeCauses()

	primary.sql("SELECT pg_create_physical_replication_slot('moved')") // on the wrong server
	last.set("primary_slot_name", "moved")
	fleet.JudgeCauses(drivertest.Cause{Code: record.FindingNodeUnhealthy, Names: []string{"slot of node pg-3", "pg-2 lacks the slot moved"}})
	fleet.Follow(runsOn(middle, onUpstream), nil, "doctor")
	fleet.AwaitHealthy()
	fleet.JudgeRepair()
}

// invalidateSlot stops the primary's standby pg-2, and writes until its slot is lost.
func (m *member) invalidateSlot(stopped *member, others ...*member) {
	stopped.stop()
	m.fillSegments(4, others...)
	m.set("max_slot_wal_keep_size", "32MB")
	m.awaitSQL("SHOW max_slot_wal_keep_size", "32MB")
	m.fillSegments(1, others...)
	m.awaitSQL("SELECT wal_status FROM pg_replication_slots WHERE slot_name = 'pg_2'", "lost")
}

func TestThePageRebuildsAStandbyWhoseSlotIsInvalidated(t *testing.T) {
	t.Parallel()
	for _, version := range testenv.Versions("debian", "18") {
		t.Run(version, func(t *testing.T) {
			t.Parallel()
			programs := debian(t)
			if version != "debian" {
				programs = conda(t, version)
			}
			l := newLab(drivertest.NewLab(t), programs, "")
			primary := l.members[0]
			broken, sound := l.standby(primary.address, true, ""), l.standby(primary.address, true, "")
			primary.invalidateSlot(broken, sound)
			broken.startAgain()
			fleet := l.withAgents(", primary: in_place").Attach()
			fleet.JudgeCauses(drivertest.Cause{Code: record.FindingNodeUnhealthy,
				Names: []string{"pg-2", "no longer has the WAL", "invalidated its slot pg_2", "new base backup"}})

			fleet.Do("node", "hold", broken.Name, "--for", "8h", "--reason", "rebuild")
			broken.rebuildByThePage(primary)
			fleet.Do("node", "release", broken.Name)
			fleet.AwaitHealthy()
			fleet.JudgeRepair()
			primary.awaitSQL("SELECT application_name FROM pg_stat_replication JOIN pg_replication_slots ON pid = active_pid WHERE slot_name = 'pg_2'", "pg-2")
			broken.awaitSQL("SELECT count(*) FROM public.written", primary.sql("SELECT count(*) FROM public.written"))
		})
	}
}

// rebuildByThePage follows the manual. The lab stops and starts the server in place of systemctl.
func (m *member) rebuildByThePage(upstream *member) {
	const page, heading = "tasks/waiting", "Rebuild a PostgreSQL standby"
	l, slot := m.lab, strings.ReplaceAll(m.Name, "-", "_")
	upstream.sql(l.Blocks(page, heading, "sql", "db_3", slot)[0])
	script := l.Blocks(page, heading, "sh", "db_3", slot, "/var/lib/postgresql/15/main", m.data, "host=10.0.0.1 user=replicator", conninfoOf(upstream.address),
		"runuser -u postgres -- pg_basebackup", strings.Join(l.program("pg_basebackup"), " "))[0]
	before, rest, stops := strings.Cut(script, "systemctl stop postgresql@15-main\n")
	during, starts := strings.CutSuffix(rest, "systemctl start postgresql@15-main\n")
	if !stops || !starts {
		l.Fatalf("want the script to stop the server, and to start it at its end; got\n%s", script)
	}
	m.stop()
	l.Command("sh", "-c", before+during)
	locks, _ := filepath.Glob(filepath.Join(m.data, pg.SocketPrefix+"*.lock")) // only the lab has its sockets in the data directory
	for _, lock := range locks {
		l.Must(os.Remove(lock))
	}
	m.startAgain()
}

// With an archive, version 16 streams from an invalidated slot again, and version 18 refuses to.
func TestAStandbyWithAnArchiveGetsItsInvalidatedSlotReplaced(t *testing.T) {
	t.Parallel()
	withLostSlot := func(t *testing.T, version string) (primary, standby *member) {
		in := drivertest.NewLab(t)
		archive := filepath.Join(in.Dir, "archive")
		in.Must(os.Mkdir(archive, 0o755))
		in.Own(archive)
		l := newLab(in, conda(t, version), "archive_mode = on\narchive_command = 'cp %p "+archive+"/part && mv "+archive+"/part "+archive+"/%f'")
		primary = l.members[0]
		standby = l.standby(primary.address, true, "restore_command = 'cp "+archive+"/%f %p'")
		primary.invalidateSlot(standby)
		standby.startAgain()
		return primary, standby
	}
	t.Run("18", func(t *testing.T) {
		t.Parallel()
		primary, _ := withLostSlot(t, "18")
		fleet := primary.lab.withAgents(", primary: in_place").Attach()
		fleet.JudgeCauses(drivertest.Cause{Code: record.FindingNodeUnhealthy, Names: []string{"slot of node pg-2", "pg-1 has invalidated its slot pg_2"}})
		fleet.Follow(runsOn(primary, onUpstream), nil, "doctor")
		fleet.AwaitHealthy()
		fleet.JudgeRepair()
	})
	t.Run("16", func(t *testing.T) {
		t.Parallel()
		primary, standby := withLostSlot(t, "16")
		seen := standby.driver()
		risks := seen.Await("streams, and warns", func(f driver.Facts) bool { return statustest.Free(f) && f.Cause(record.ObstacleRisk) != "" }).All(record.ObstacleRisk)
		recorded.Values(t, risks, "may_not_catch_up("+primary.address+")")
		_, statement, _ := strings.Cut(strings.TrimSuffix(risks[0].Advice, " on that server"), "run ")
		standby.stop()
		primary.awaitSQL("SELECT active FROM pg_replication_slots", "f")
		primary.sql(statement)
		standby.startAgain()
		seen.Await("has a sound slot", func(f driver.Facts) bool { return statustest.Free(f) && f.Cause(record.ObstacleRisk) == "" })
	})
}
