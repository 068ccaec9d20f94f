package drivertest

import (
	"strings"
	"testing"
	"time"

	"github.com/replicante-io/playbooks/record"
)

// Unpredicted is a cluster whose servers get another command line, which no plan can see.
type Unpredicted struct {
	// Start starts a primary that restarts in place, and then two replicas.
	Start func(*Lab) Copies
	// Args are added to the command of each server. Shown is how the run must describe their effect.
	Args  []string
	Shown string
	// Harm is true if the arguments would harm the primary.
	Harm bool
}

// RunUnpredicted checks that the first replica pauses the run, and that no later run forgets what it has shown. In the end, the primary
// must have every acknowledged write.
func RunUnpredicted(t *testing.T, u Unpredicted) {
	lab := NewLab(t)
	c := u.Start(lab)
	f := lab.Attach()
	defer f.ShowIfFailed()
	f.AwaitHealthy()
	writer := StartWriter(c, 50*time.Millisecond)
	defer writer.Stop()
	f.Timeout.Until(t, "the client writes", func() bool { return writer.Count() >= 10 })
	for _, s := range lab.Servers {
		s.Command = append(s.Command, u.Args...)
	}
	trial := &unpredictedTrial{Unpredicted: u, f: f, primary: f.Node(lab.Servers[0]), second: f.Node(lab.Servers[2])}
	id := trial.runToPause()
	if u.Harm {
		trial.isRefusedUntilMended(id)
	} else {
		trial.isAcceptedOnce(id)
	}
	writer.Stop()
	stored, err := c.WrittenOn(t.Context(), lab.Servers[0])
	if lost := writer.Lost(stored, func(time.Time) bool { return false }); err != nil || len(lost) > 0 {
		t.Errorf("want all writes on the primary; got %v, and lost %v", err, lost)
	}
}

type unpredictedTrial struct {
	Unpredicted
	f               *Fleet
	primary, second record.Node // before the first run
}

func (u *unpredictedTrial) start() string {
	var run record.Run
	u.f.Read(&run, "run", "start", Quick, "--yes")
	return run.ID
}

func (u *unpredictedTrial) wantUntouched(nodes ...record.Node) {
	u.f.T.Helper()
	for _, n := range nodes {
		if u.f.Node(u.f.Server(n.NodeID)).StartID != n.StartID {
			u.f.T.Fatalf("want %s not restarted", n.NodeID)
		}
	}
}

func (u *unpredictedTrial) wantShown(args ...string) {
	u.f.T.Helper()
	u.f.awaitScreen([]string{u.Shown}, args...)
}

func (u *unpredictedTrial) runToPause() string {
	id := u.start()
	u.f.AwaitState(id, record.RunPaused)
	u.wantShown("run", "get", id)
	u.wantShown("node", "get", u.f.Lab.Servers[1].Name)
	u.wantUntouched(u.primary, u.second)
	return id
}

func (u *unpredictedTrial) isAcceptedOnce(id string) {
	f := u.f
	f.Do("run", "cancel", id)
	f.AwaitState(id, record.RunCancelled)
	bystander := f.Lab.Servers[1]
	f.Agents[bystander.Name].Kill()
	f.StartAgentOf(bystander)
	f.AwaitHealthy()
	u.wantShown("plan", Quick)
	id = u.runToPause()
	f.Do("run", "resume", id)
	f.AwaitDone(id)
	f.AwaitDone(u.start())
}

func (u *unpredictedTrial) isRefusedUntilMended(id string) {
	f := u.f
	for _, verb := range []string{"resume", "retry"} {
		f.Do("run", verb, id)
		run := f.AwaitState(id, record.RunFailed)
		if rule, _ := run.HeldBy(); rule != record.RuleBadStart {
			f.T.Fatalf("want the primary's stop refused after the %s; got %+v", verb, run.Error)
		}
		u.wantUntouched(u.primary)
	}
	f.Refuses(record.CodeBadStart)
	for _, s := range f.Lab.Servers {
		s.Command = s.Command[:len(s.Command)-len(u.Args)]
	}
	f.Follow(Advice{`start a restart with (--node .+?), to show`, func(f *Fleet, _ Cluster, parts []string) {
		f.Do(append([]string{"run", "start", Quick, "--yes", "--wait"}, strings.Fields(parts[0])...)...)
	}}, nil, "run", "get", id)
	f.Do("run", "retry", id)
	f.AwaitDone(id)
}
