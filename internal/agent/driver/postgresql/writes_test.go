package postgresql

import (
	"context"
	"fmt"
	"syscall"
	"testing"

	"github.com/replicante-io/playbooks/internal/agent/driver"
	"github.com/replicante-io/playbooks/internal/agent/driver/pg"
	"github.com/replicante-io/playbooks/internal/agent/driver/recorded"
	"github.com/replicante-io/playbooks/record"
)

func TestWritesWorkAndCaveatsNeedEvidence(t *testing.T) {
	slotless := func(a *answers) { a.Own.Receiver.Slot, a.Chain[0].KeepsNoWAL = "", true }
	for _, row := range []struct {
		recording string
		change    func(*answers)
		want      string // the writes, the work and the caveats
	}{
		{"primary", nil, "{up…[] []"},
		{"standby", nil, "{up…[] []"},
		{"standby-primary-dead", nil, "<nil>"},
		{"primary-commits-wait", nil, "{down Commits wait…can then lose"},
		{"primary-commits-wait", func(a *answers) { a.Own.Settings["synchronous_commit"] = "local" }, "{up"},
		{"synchronous", func(a *answers) { a.Chain[0].CommitWaits = true }, "{up"},
		{"synchronous", func(a *answers) { a.CaughtUp = nil }, "<nil>"},
		{"synchronous-other-hung", func(a *answers) { a.Chain[0].CommitWaits = true }, "{down…pg-3"},
		{"alone", func(a *answers) { a.Own.Senders = []sender{{Name: "pg_basebackup", State: "backup"}} }, "[{work…taking a base backup… backup}"},
		{"standby", slotless, "[{risk"},
		{"standby", func(a *answers) { slotless(a); a.Own.Restores = true }, "[] []"},
		{"primary", func(a *answers) { a.Activity.Slots = []pg.Slot{{Name: "cdc", Lasting: true}} }, "[{lost_slot…cdc"},
	} {
		a := load(t, row.recording)
		if row.change != nil {
			row.change(a)
		}
		f := judge(driver.Config{CustomHandOver: true}, a, rememberFor)
		recorded.Text(t, row.recording, fmt.Sprint(f.Writes, described(f.OtherWork()), described(f.Caveats())), row.want)
	}
}

func TestAStandbyReportsOnlyAProvenOutageOfItsPrimary(t *testing.T) {
	p := &postgresql{primary: "db:1"}
	for err, want := range map[*upstreamError]string{
		{"db:1", syscall.ECONNREFUSED}: "db:1 is down", {"db:2", syscall.ECONNREFUSED}: "", {"db:1", context.DeadlineExceeded}: "",
	} {
		recorded.Text(t, err.Error(), p.primaryOutage(err), want)
	}
}

// described shows each obstacle as "{KIND CAUSE WORK}".
func described(obstacles []record.NodeReason) (all []string) {
	for _, o := range obstacles {
		all = append(all, fmt.Sprintf("{%s %s %s}", o.Obstacle, o.Cause, o.Work))
	}
	return all
}
