package condition

import (
	"fmt"
	"reflect"
	"strings"
	"testing"
	"time"

	"github.com/replicante-io/playbooks/internal/outage"
	"github.com/replicante-io/playbooks/record"
)

const day = 24 * time.Hour

var start = time.Date(2026, 1, 1, 0, 0, 0, 0, time.UTC)

// sound returns a healthy cluster. Its primary is n0.
func sound(nodes int) *Facts {
	f := &Facts{Cluster: "c", At: start, Shards: map[string]outage.Shard{"": {ShardWrites: record.ShardWrites{State: record.WritesUp}}}}
	for i := range nodes {
		f.Nodes = append(f.Nodes, &record.Node{NodeID: fmt.Sprint("n", i), Status: record.StatusHealthy, Role: "SECONDARY", Present: true,
			Upkeep: &record.Upkeep{Driver: "redis", NextStart: &record.NextStart{}}})
	}
	f.Nodes[0].Role = record.RolePrimary
	return f
}

// after judges the facts now, and again after a time.
func after(f *Facts, previous record.ConditionRecord, d time.Duration) record.ConditionRecord {
	previous = Judge(f, &previous)
	f.At = f.At.Add(d)
	return Judge(f, &previous)
}

func listed(c record.ConditionRecord) string {
	var all []string
	for _, f := range c.Findings {
		all = append(all, fmt.Sprint(f.Severity, " ", f.Code, " ", f.Nodes))
	}
	return strings.Join(all, "; ")
}

func paused(f *Facts) {
	for _, n := range f.Nodes {
		n.UnsafeToStop, n.Upkeep.Lasting = "it is paused", []record.Obstacle{{Kind: record.ObstacleUnsafe, Cause: "failover is paused"}}
	}
}

func TestOnlyWhatLastsAndIsNotExpectedIsAFinding(t *testing.T) {
	type changes = []func(*Facts)
	status := func(node int, s record.Status) func(*Facts) {
		return func(f *Facts) { f.Nodes[node].Status, f.Nodes[node].StatusReason = s, "why" }
	}
	leftPaused := func(f *Facts) {
		f.Nodes[1].Reasons = []record.NodeReason{{Kind: record.ReasonMustNotStop, Key: record.ReasonLeftPaused, Obstacle: record.ObstacleRisk, Lasting: true, Cause: "why"}}
	}
	out := func(node string) func(*Facts) { return func(f *Facts) { f.Out = map[string]bool{node: true} } }
	objects := func(node int) func(*Facts) { return func(f *Facts) { f.Nodes[node].UnsafeToStop = "why" } }
	caveat := func(code string, actions ...string) changes {
		return changes{func(f *Facts) { f.Nodes[0].Upkeep.Caveats = []record.Caveat{{Code: code, Actions: actions}} }}
	}
	run := func(r record.Run) func(*Facts) { return func(f *Facts) { r.State = record.RunRunning; f.Add(&r) } }
	maintenance := func(state record.MaintenanceState) func(*Facts) {
		return run(record.Run{Maintenance: &record.Maintenance{State: state}})
	}
	down := func(f *Facts) {
		f.Shards[""] = outage.Shard{ShardWrites: record.ShardWrites{State: record.WritesDown, Since: &start}}
	}
	backup := func(f *Facts) {
		f.Nodes[1].UnsafeToStop, f.Nodes[1].Upkeep.OtherWork = "a dump", []record.OtherWork{{Kind: record.WorkBackup, What: "a dump", Since: start}}
	}
	certificate := func(f *Facts) {
		f.Nodes[1].Upkeep.Certificates = []record.Certificate{{NotBefore: start, NotAfter: start.Add(365 * day)}}
	}
	stuck := run(record.Run{Waiting: &record.Wait{For: record.WaitHealth, Data: record.WaitData(nil, record.KeyNeedsPerson.Is([]any{"n1"}))}})
	lags, dead := status(1, record.StatusUnhealthy), status(0, record.StatusUnavailable)
	released := func(boot string) func(*Facts) {
		return run(record.Run{Hold: &record.Hold{Node: "n1", State: record.HoldReleased, HoldTerms: record.HoldTerms{BootID: boot}, ExpiresTS: new(start.Add(record.HoldReturnTimeout))}})
	}
	starts := func(f *Facts) {
		f.Nodes[1].SetStatus(record.StatusUnavailable, record.StatusUnavailable.Because(record.ReasonStarting, "it is being started"))
	}
	const leftDown = "error server_down [n1]; warning node_unhealthy [n1]"
	for name, c := range map[string]struct {
		changes changes
		lasts   time.Duration
		want    string
	}{
		"a release just after a start":     {changes{dies(1), out("n1"), released("")}, time.Second, ""},
		"a release with a dead server":     {changes{dies(1), out("n1"), released("")}, 5 * time.Second, leftDown},
		"a release with a slow start":      {changes{starts, out("n1"), released("")}, 20 * time.Minute, ""},
		"a release with lag":               {changes{lags, out("n1"), released("")}, 20 * time.Minute, ""},
		"a release without an agent":       {changes{status(1, record.StatusUnreachable), released("")}, time.Minute, "error node_unreachable [n1]"},
		"a machine that boots":             {changes{dies(1), released("b")}, 50 * time.Second, ""},
		"a boot without the server":        {changes{dies(1), released("b")}, time.Minute, leftDown},
		"a hand-over":                      {changes{down}, 14 * time.Second, ""},
		"an outage":                        {changes{down, out("n0")}, 15 * time.Second, "error writes_down [n0 n1 n2]"},
		"announced downtime":               {changes{down, run(record.Run{Writes: &record.RunWrites{Shards: []record.ShardWrites{{Announced: true}}}})}, day, ""},
		"a failover that is left paused":   {changes{leftPaused}, time.Minute, "error failover_left_paused [n1]"},
		"a pause for the primary's stop":   {changes{leftPaused, out("n0")}, day, ""},
		"a pause beside other work":        {changes{leftPaused, out("n2")}, time.Minute, "error failover_left_paused [n1]"},
		"a moment of lag":                  {changes{lags}, 20 * time.Second, ""},
		"lasting lag beside a run":         {changes{lags, out("n2")}, time.Minute, "warning node_unhealthy [n1]"},
		"a dead server":                    {changes{dead}, 0, "error server_down [n0]; warning node_unhealthy [n0]"},
		"a primary that a run restarts":    {changes{dead, lags, objects(2), out("n0")}, day, ""},
		"a node that a run cannot mend":    {changes{lags, out("n1"), stuck}, 0, "warning node_unhealthy [n1]"},
		"a held node":                      {changes{dead, run(record.Run{Hold: &record.Hold{Node: "n0", State: record.HoldGranted}})}, day, ""},
		"a backup":                         {changes{backup}, 8 * time.Hour, ""},
		"a backup that hangs":              {changes{backup}, day, "warning restart_waits [n1]"},
		"a pause":                          {changes{paused}, time.Minute, "warning restart_waits [n0 n1 n2]"},
		"a run's own pause":                {changes{paused, maintenance(record.MaintenanceOn)}, day, ""},
		"a pause that a run has left":      {changes{paused, maintenance(record.MaintenanceLeftOn)}, time.Minute, "warning restart_waits [n0 n1 n2]"},
		"an old agent's brief objection":   {changes{objects(1)}, time.Minute, ""},
		"an old agent's lasting objection": {changes{objects(1)}, time.Hour, "warning restart_waits [n1]"},
		"a primary that has to hand over":  {changes{objects(0)}, day, ""},
		"a cache":                          {caveat(record.CodeDataLoss), day, "note restart_caveat [n0]"},
		"a shared machine":                 {caveat(record.CodeSharedMachine, record.MachineActions...), day, ""},
		"a slot that would be lost":        {caveat(record.CodeLostSlot), 0, "warning restart_refused [n0]"},
		"a good certificate":               {changes{certificate}, 330 * day, ""},
		"a certificate near its end":       {changes{certificate}, 340 * day, "warning datastore_certificate_expires [n1]"},
		"the worst comes first":            {changes{certificate, dead, down}, 366 * day, "error writes_down [n0 n1 n2]; error server_down [n0]; warning node_unhealthy [n0]; error datastore_certificate_expired [n1]"},
	} {
		f := sound(3)
		for _, change := range c.changes {
			change(f)
		}
		got := after(f, record.ConditionRecord{}, c.lasts)
		if listed(got) != c.want {
			t.Errorf("%s: want %q; got %q", name, c.want, listed(got))
		}
		if again := Judge(f, &got); !reflect.DeepEqual(again, got) {
			t.Errorf("%s: want the same facts to need no further write; got %+v after %+v", name, again, got)
		}
	}
}

func TestWorkExcusesNothingThatWasFoundBefore(t *testing.T) {
	f := sound(1)
	paused(f)
	found := after(f, record.ConditionRecord{}, time.Minute)
	f.Maintenance = true
	if got := after(f, found, day); len(got.Findings) != 1 || !got.Findings[0].Since.Equal(start) {
		t.Errorf("want the pause with its first time; got %+v", got.Findings)
	}
}

func TestWorkOnANodeDoesNotEndItsWarning(t *testing.T) {
	f := sound(2)
	f.Nodes[1].StatusReason = "the disk is nearly full"
	c := after(f, record.ConditionRecord{}, time.Minute)
	f.Out = map[string]bool{"n1": true}
	for _, f.Nodes[1].Status = range []record.Status{record.StatusUnavailable, record.StatusUnreachable, record.StatusHealthy} {
		if c = after(f, c, time.Minute); listed(c) != "warning node_warns [n1]" || !c.Findings[0].Since.Equal(start) {
			t.Fatalf("%s: want the warning with its first time; got %+v", f.Nodes[1].Status, c.Findings)
		}
	}
	f.Nodes[1].StatusReason = ""
	if c = Judge(f, &c); len(c.Findings) > 0 {
		t.Errorf("want the repair to end the warning; got %+v", c.Findings)
	}
}

func TestAMomentOfSilenceDoesNotMakeAProblemNew(t *testing.T) {
	f := sound(2)
	var c record.ConditionRecord
	for _, f.Nodes[1].Status = range []record.Status{record.StatusUnhealthy, record.StatusUnreachable} {
		c = after(f, c, time.Minute)
	}
	f.Nodes[1].Status = record.StatusUnhealthy
	if got := Judge(f, &c); len(got.Findings) != 1 || !got.Findings[0].Since.Equal(start) {
		t.Errorf("want the node unhealthy since the start; got %+v", got)
	}
}

func TestEachNodeKeepsItsOwnBeginning(t *testing.T) {
	f := sound(3)
	f.Nodes[1].Status = record.StatusUnavailable
	c := after(f, record.ConditionRecord{}, day)
	f.Nodes[2].Status = record.StatusUnavailable
	c = after(f, c, day)
	f.Nodes[1].Status = record.StatusHealthy
	c = after(f, c, day)
	if !c.Findings[0].Since.Equal(start.Add(day)) {
		t.Errorf("want n2 down since the second day; got %+v", c.Findings)
	}
}

func TestManyCausesMakeFewFindingsAndLoseNoNode(t *testing.T) {
	f := sound(10_000)
	for _, n := range f.Nodes {
		n.Status, n.StatusReason = record.StatusUnknown, "redis://me:secret@"+n.NodeID
	}
	c, nodes := after(f, record.ConditionRecord{}, 0), 0
	for _, found := range c.Findings {
		nodes += len(found.Nodes)
	}
	if len(c.Findings) > 11 || nodes != 10_000 || c.Unchecked != 10_000 || strings.Contains(fmt.Sprint(c), "secret") {
		t.Errorf("want 11 findings without a password, and all nodes named and unchecked; got %d, %d and %d", len(c.Findings), nodes, c.Unchecked)
	}
}

func BenchmarkJudge(b *testing.B) {
	f := sound(10_000)
	for b.Loop() {
		Judge(f, &record.ConditionRecord{})
	}
}
