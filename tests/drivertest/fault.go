package drivertest

import (
	"context"
	"fmt"
	"os"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/replicante-io/playbooks/internal/failpoint"
	"github.com/replicante-io/playbooks/record"
)

// Direct is a Cluster whose servers also take writes one by one.
type Direct interface {
	Cluster
	// WriteOn writes one number to the given server, whatever its role. It returns nil only if the write was acknowledged.
	WriteOn(ctx context.Context, s *Server, n int) error
}

// Fault is something that goes wrong, or gets in the way, while a run restarts a primary.
type Fault struct {
	Name string
	// Start starts the servers with Lab.Server. It returns when the cluster accepts writes.
	Start func(*Lab) Direct
	// Phase says when Inject is called. With 0, that is just before the run starts. With n, the primary's agent stands still at the
	// n-th failpoint.HandingOver meanwhile.
	Phase int
	// Inject causes the fault, and returns the function that ends it. For other people's work, that function lets the work finish, and
	// returns an error unless the work has ended well. The judge ends the fault after the alarm, or once an alarm would have been due.
	// Inject may be nil.
	Inject func(*FaultTrial) (lift func() error)
	// FreezeAgent keeps the agent frozen in its Phase until the fault ends.
	FreezeAgent bool
	// Work is the kind of other work that the run must wait for.
	Work record.WorkKind
	// Names lists texts that the refusal or replictl run get must show before the fault ends.
	Names []string
	// Advice lists what the refusal or replictl run get advises, in the order in which to follow it. With Advice, following it must end
	// the fault: the judge does not call lift(), which may be nil. Advice.Follow gets the Direct.
	Advice []Advice
	// Control means that Inject only keeps a healthy cluster busy. The run then restarts all nodes, and must end DONE without a warning.
	Control bool
}

// FaultTrial is one run into a Fault.
type FaultTrial struct {
	*Fleet
	Cluster Direct
	Primary *Server // the primary before the run

	fault    Fault
	runID    string
	follower *Writer
	frozen   []string // the nodes whose servers Freezing has frozen
}

// Freezing returns an Inject that freezes the servers that pick() returns.
func Freezing(pick func(*FaultTrial) []*Server) func(*FaultTrial) func() error {
	return func(tr *FaultTrial) func() error {
		var thaws []func()
		for _, s := range pick(tr) {
			thaws = append(thaws, s.Freeze())
			if s.Datastore != "" {
				tr.frozen = append(tr.frozen, s.Name)
			}
		}
		return func() error {
			for _, thaw := range thaws {
				thaw()
			}
			return nil
		}
	}
}

// RunFaults restarts the primary of a new cluster for each fault. One client follows the roles, and another stays on the old primary.
// The judge knows no driver. It demands that no acknowledged write is lost, that other work ends well, that the alarms match the
// pauses that the clients have measured, and that the run ends DONE after the fault, with at most one retry.
func RunFaults(t *testing.T, faults ...Fault) {
	for _, fault := range faults {
		t.Run(fault.Name, func(t *testing.T) {
			t.Parallel()
			lab := NewLab(t)
			tr := &FaultTrial{fault: fault, Cluster: fault.Start(lab), Fleet: lab.Attach()}
			defer tr.ShowIfFailed()
			tr.AwaitHealthy()
			tr.awaitWatched()
			tr.Primary = tr.AwaitPrimaries(tr.Cluster)[0]
			tr.run()
		})
	}
}

// pinned is a cluster as seen by a client that never leaves one server.
type pinned struct {
	Direct
	server *Server
}

func (p pinned) Write(ctx context.Context, n int) error { return p.WriteOn(ctx, p.server, n) }

func (tr *FaultTrial) run() {
	const pause = 50 * time.Millisecond
	follower, stayer := StartWriter(tr.Cluster, pause), StartWriter(pinned{tr.Cluster, tr.Primary}, pause)
	tr.follower = follower
	defer follower.Stop()
	defer stayer.Stop()
	tr.Timeout.Until(tr.T, "both clients write", func() bool { return min(follower.Count(), stayer.Count()) >= 5 })
	tr.NoteSetUp()
	lift, refusal := tr.begin()
	if tr.fault.Control {
		tr.runControl(refusal)
	} else {
		tr.endure(refusal)
		tr.judgeViewsOfFault()
	}
	if len(tr.fault.Advice) > 0 {
		tr.followAdvice(refusal)
	} else if err := lift(); err != nil {
		tr.T.Errorf("want the fault or the other work to end well; got %v", err)
	}
	tr.finishRun()
	tr.AwaitWrites()
	follower.Stop()
	stayer.Stop()
	tr.AwaitHealthy()
	tr.Timeout.For(tr.T, "nothing is left paused", func() error { return tr.Cluster.Paused(tr.T.Context()) })
	stored, err := tr.Cluster.Written(tr.T.Context())
	tr.Must(err)
	if lost, stayed := follower.Lost(stored, never), stayer.Lost(stored, never); len(lost)+len(stayed) > 0 {
		tr.T.Errorf("want no acknowledged write lost; the following client lost %d, and the staying client %d", len(lost), len(stayed))
	}
	tr.judgeAlarms(follower, stayer)
	tr.changeLeader()
	if tr.fault.Control {
		tr.judgeControl()
	} else {
		tr.JudgeRepair()
	}
}

// judgeViewsOfFault demands that the views agree under two leaders. They must show the outage for as long as the run has an alarm,
// which judgeAlarms compares with what the clients have measured.
func (tr *FaultTrial) judgeViewsOfFault() {
	tr.hurried = true
	defer func() { tr.hurried = false }()
	likeTheRun := func(c *record.Condition) bool {
		if tr.runID == "" {
			return tr.showsAsOne(c)
		}
		run := tr.Run(tr.runID)
		return tr.showsAsOne(c) && (run.State.Final() || run.Writes.Alarmed() == problemsIn(c.Findings)[record.FindingWritesDown])
	}
	tr.awaitViews(likeTheRun, "all views agree with the run, and show the fault as one finding")
	tr.changeLeader()
	tr.awaitViews(likeTheRun, "all views agree with the run under the next leader, and show the fault as one finding")
}

// showsAsOne reports whether the fault is one finding that names its cause. What only a run that has started meets, such as a backup or
// a denied command, need not be a finding. The judge of the views demands one for an outage, and for a faulty node that is not excused.
func (tr *FaultTrial) showsAsOne(c *record.Condition) bool {
	found := tr.unexplained(c)
	if len(found) != 1 {
		return len(found) == 0 && tr.runID != ""
	}
	faulty := tr.frozen
	if faulty == nil { // any other fault is aimed at the node that the run restarts
		faulty = []string{tr.Primary.Name}
	}
	return Cause{Names: faulty}.matches(found[0]) || tr.fault.Names != nil && Cause{Names: tr.fault.Names}.matches(found[0])
}

// AwaitWrites waits until the client that follows the roles has made several more writes.
func (tr *FaultTrial) AwaitWrites() {
	goal := tr.follower.Count() + 5
	tr.Timeout.Until(tr.T, "the client writes again", func() bool { return tr.follower.Count() >= goal })
}

// start starts the run. It returns the refusal, or "".
func (tr *FaultTrial) start() (refusal string) {
	args := []string{"run", "start", Quick, "--yes"}
	if !tr.fault.Control {
		args = append(args, "--node", tr.Primary.Name)
	}
	if printed := tr.Try("", nil, args...); printed.Exit != 0 {
		return printed.Stdout + printed.Stderr
	}
	var run record.Run
	tr.Read(&run, "run", "get", "last")
	tr.runID = run.ID
	return ""
}

// begin starts the run, and injects the fault in its phase.
func (tr *FaultTrial) begin() (lift func() error, refusal string) {
	inject := func() func() error {
		if tr.fault.Inject == nil {
			return func() error { return nil }
		}
		return tr.fault.Inject(tr)
	}
	if tr.fault.Phase == 0 {
		return inject(), tr.start()
	}
	agent := tr.Agents[tr.Primary.Name]
	tr.Must(agent.Arm(tr.T.Context(), failpoint.HandingOver, tr.fault.Phase, "stop"))
	if refusal := tr.start(); refusal != "" {
		tr.T.Fatalf("want the run to start; got:\n%s", refusal)
	}
	tr.Timeout.Until(tr.T, "the agent reaches the phase", func() bool {
		status, _ := os.ReadFile(fmt.Sprintf("/proc/%d/status", agent.Pid()))
		return strings.Contains(string(status), "(stopped)")
	})
	lift = inject()
	thaw := func() { tr.Must(syscall.Kill(agent.Pid(), syscall.SIGCONT)) }
	if !tr.fault.FreezeAgent {
		thaw()
		return lift, ""
	}
	liftFault := lift
	return func() error {
		defer thaw()
		return liftFault()
	}, ""
}

func (tr *FaultTrial) runControl(refusal string) {
	if refusal != "" {
		tr.T.Fatalf("want a healthy cluster restarted; got:\n%s", refusal)
	}
	tr.AwaitDone(tr.runID)
	run := tr.Run(tr.runID)
	if len(run.Warnings) > 0 || run.Writes == nil || slices.ContainsFunc(run.Writes.Shards, func(s record.ShardWrites) bool { return s.State != record.WritesUp }) {
		tr.T.Errorf("want no warning, and writes up; got %+v and %+v", run.Warnings, run.Writes)
	}
	for _, e := range tr.Events(tr.runID) {
		if e.Type == record.EventActionRetry || e.Type == record.EventWritesDown {
			tr.T.Errorf("want no failure and no alarm; got %+v", e)
		}
	}
}

// endure lets the fault last, and checks what an operator reads meanwhile.
func (tr *FaultTrial) endure(screen string) {
	const shownFor = 8 * time.Second // long enough for a run that does not wait to do harm
	var run record.Run
	for began := time.Now(); tr.runID != "" && time.Since(began) < record.WritesAlarmAfter+2*alarmSlack; time.Sleep(250 * time.Millisecond) {
		run = tr.Run(tr.runID)
		if run.Writes.Alarmed() || run.State.Final() && len(run.Writes.Down()) == 0 && tr.fault.Phase == 0 || tr.fault.Work != "" && time.Since(began) > shownFor {
			break
		}
	}
	if tr.runID != "" {
		screen = tr.Try("", nil, "run", "get", tr.runID).Stdout
	}
	tr.T.Logf("the operator reads:\n%s", screen)
	if work := tr.fault.Work; work != "" && (run.Waiting == nil || run.Waiting.Data["kind"] != string(work)) {
		tr.T.Errorf("want the run to wait for %s; it is %s, and waits for %+v", work, run.State, run.Waiting)
	}
	for _, name := range tr.fault.Names {
		if !strings.Contains(oneLine(screen), name) {
			tr.T.Errorf("want the operator to read %q", name)
		}
	}
}

func (tr *FaultTrial) followAdvice(refusal string) {
	for _, advice := range tr.fault.Advice {
		if tr.runID == "" {
			tr.FollowIn(advice, tr.Cluster, func() string { return refusal })
		} else {
			tr.Follow(advice, tr.Cluster, "run", "get", tr.runID)
		}
	}
}

// finishRun does what an operator does after the repair: start a refused run again, or retry a failed run.
func (tr *FaultTrial) finishRun() {
	if tr.runID == "" {
		tr.Timeout.Until(tr.T, "the run starts after the repair", func() bool { return tr.start() == "" })
	}
	(3 * tr.Timeout).Until(tr.T, "the run ends", func() bool { return tr.Run(tr.runID).State.Final() })
	if run := tr.Run(tr.runID); run.State != record.RunDone && tr.fault.Work == "" {
		tr.T.Logf("retrying after:\n%s", tr.Try("", nil, "run", "get", tr.runID).Stdout)
		tr.AwaitHealthy()
		tr.Do("run", "retry", tr.runID)
	}
	tr.AwaitDone(tr.runID)
}
