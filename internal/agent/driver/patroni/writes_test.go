package patroni

import (
	"fmt"
	"testing"
	"time"

	"github.com/replicante-io/playbooks/internal/agent/driver"
	"github.com/replicante-io/playbooks/internal/agent/driver/pg"
	"github.com/replicante-io/playbooks/internal/agent/driver/recorded"
	"github.com/replicante-io/playbooks/internal/agent/reason"
	"github.com/replicante-io/playbooks/record"
)

func all(changes ...func(*recording)) func(*recording) {
	return func(r *recording) {
		for _, change := range changes {
			change(r)
		}
	}
}

func TestWritesAreDownOnlyWithEvidence(t *testing.T) {
	const up, unknown = "{up", "<nil>"
	stopLeader := func(r *recording) { r.Statuses["pg-1"] = &status{State: "stopping", Role: "primary"} }
	silenceStandby := func(r *recording) { delete(r.Statuses, "pg-2") }
	for _, row := range []struct {
		name, recording string
		change          func(*recording)
		want            string
	}{
		{"a leader", "strict-leader", nil, up},
		{"a replica", "replica", nil, up},
		{"only Patroni is silent", "replica-leader-dead", func(r *recording) { r.Signs = writeEvidence{} }, unknown},
		{"WAL still arrives", "replica-leader-dead", func(r *recording) { r.Signs = writeEvidence{Receives: true} }, up},
		{"PostgreSQL is down too", "replica-leader-dead", func(r *recording) { r.Signs.Outages = map[string]string{"pg-1": "is down"} }, "{down…pg-1 is down…loses"},
		{"the leader stops", "replica", stopLeader, "{down…as stopping"},
		{"the checkpoint before a restart", "leader", func(r *recording) { r.Own.State = "restarting" }, up},
		{"no leader", "replica", all(stopLeader, loseLeaderLock), "{down…no leader"},
		{"a primary without the lock", "replica", loseLeaderLock, unknown},
		{"paused without a leader", "replica", all(without("pg-1"), func(r *recording) { r.Cluster.Pause = true }), unknown},
		{"a replica without its DCS", "store-dead", nil, unknown},
		{"demoted without its DCS", "store-dead", func(r *recording) { r.Signs.Led = true }, "{down…DCS"},
		{"no synchronous standby", "strict-leader", func(r *recording) { r.Own.Streams = nil }, "{down Commits wait"},
		{"a silent standby", "strict-leader", silenceStandby, unknown},
		{"a silent standby that confirms", "strict-leader", all(silenceStandby, func(r *recording) { r.Signs.CommitsHang = new(false) }), up},
		{"a hung standby and no waiting commit", "strict-leader", all(silenceStandby, func(r *recording) {
			r.Signs.CommitsHang, r.Signs.Outages = new(false), map[string]string{"pg-2": "does not answer"}
		}), unknown},
		{"a hung standby", "strict-leader", all(silenceStandby, func(r *recording) { r.Signs.CommitsHang = new(true) }), "{down…pg-2"},
	} {
		var f driver.Facts
		judgeWrites(load(t, row.recording, row.change), &f)
		recorded.Text(t, row.name, fmt.Sprint(f.Writes), row.want)
	}
}

func TestOnlyALongPauseGetsAdvice(t *testing.T) {
	var seen writesMemory
	for i, want := range []string{"hand-over.|.", "hand-over.|.", "cause|advice."} {
		var f driver.Facts
		f.WritesDown(reason.New(record.ReasonNoLeader, "cause").Advise("advice"))
		seen.dropAdviceIfBrief(&f, true, time.Unix(int64(5*i), 0))
		recorded.Text(t, "the report", f.Writes.Cause+"|"+f.Writes.Advice+".", want)
		recorded.Text(t, "the reason", f.NoWrites.Cause+"|"+f.NoWrites.Advice+".", want)
	}
}

func TestWorkAndSlotsAreFactsOfTheirOwn(t *testing.T) {
	const none = "[] []"
	slots := []pg.Slot{{Name: "cdc", Lasting: true}}
	slot := func(r *recording) { r.Work.Slots = slots }
	permanent := func(r *recording) {
		r.Settings.Slots = map[string]any{"cdc": map[string]any{"database": "app", "plugin": "pgoutput"}}
	}
	stranger := func(r *recording) {
		r.Own.Streams = append(r.Own.Streams, stream{Name: "debezium", State: "streaming"})
	}
	noLogin := func(r *recording) { r.Work.NoLogin = true }
	for _, row := range []struct {
		name, recording string
		change          func(*recording)
		want            string
	}{
		{"nothing", "leader", nil, none},
		{"a backup of the leader", "leader", startBackup, "[{work…from it… backup}] []"},
		{"a backup of the replica", "replica", startBackup, "[{work…from it… backup}] []"},
		{"a backup of a successor", "leader", func(r *recording) { r.Statuses["pg-2"].Streams = []stream{{State: "backup"}} }, "[{work…from pg-2… backup}"},
		{"a slot", "leader", slot, "[{lost_slot…cdc"},
		{"a slot without a hand-over", "leader", all(slot, tagged("nofailover", true, "pg-2", "pg-3")), none},
		{"a permanent slot without a login", "leader", all(slot, permanent, noLogin), "[{risk…logical slots only with a login"},
		{"the leader refuses the login", "leader", all(slot, permanent), "[{lost_slot"},
		{"a successor is restarting", "leader", all(slot, permanent, func(r *recording) { r.Work.BySQL, r.Work.Copies = true, map[string][]pg.Slot{"pg-2": nil} }), none},
		{"use_slots is off", "leader", all(slot, permanent, noLogin, func(r *recording) { r.Settings.PostgreSQL.UseSlots = false }), "[{lost_slot"},
		{"not copied yet", "leader", all(slot, permanent, func(r *recording) { r.Work.Copies = map[string][]pg.Slot{"pg-2": nil, "pg-3": nil} }), "[{lost_slot"},
		{"one successor has a copy", "leader", all(slot, func(r *recording) { r.Work.Copies = map[string][]pg.Slot{"pg-3": slots} }), none},
		{"a failover slot", "leader", all(noLogin, func(r *recording) { r.Work.Slots = []pg.Slot{{Lasting: true, Failover: true}} }), "[{risk"},
		{"a stranger", "leader", stranger, "[{risk…debezium"},
		{"a stranger that SQL shows", "leader", all(stranger, func(r *recording) { r.Work.BySQL = true }), none},
		{"a refused login", "leader", func(r *recording) { r.Work.Refused = "28P01" }, "[{risk…28P01"},
	} {
		f := judge(load(t, row.recording, row.change))
		recorded.Text(t, row.name, fmt.Sprint(described(f.OtherWork()), described(f.Caveats())), row.want)
		recorded.Text(t, row.name, f.UnsafeToStop(), "")
	}
}

func TestTheLastCheckAcceptsOverriddenWork(t *testing.T) {
	a := load(t, "leader", startBackup)
	recorded.Error(t, a.Work.refuseNew(a.Cluster, nil), "base backup")
	recorded.Error(t, a.Work.refuseNew(a.Cluster, judge(a).OtherWork()), "")
	recorded.Error(t, work{Stale: true}.refuseNew(a.Cluster, judge(a).OtherWork()), "has not answered")
}

// described shows each obstacle as "{KIND CAUSE WORK}".
func described(obstacles []record.NodeReason) (all []string) {
	for _, o := range obstacles {
		all = append(all, fmt.Sprintf("{%s %s %s}", o.Obstacle, o.Cause, o.Work))
	}
	return all
}
