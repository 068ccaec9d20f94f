package drivertest

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/replicante-io/playbooks/record"
	"github.com/replicante-io/playbooks/tests/testenv"
)

// Copies is a Cluster whose servers can be read one by one.
type Copies interface {
	Cluster
	// WrittenOn returns the numbers that one server has. It returns an error if the server does not answer.
	WrittenOn(ctx context.Context, s *Server) (map[int]bool, error)
}

// Drift is a cluster whose servers would start with other settings than they run with.
type Drift struct {
	Name string
	// Start starts the servers with Lab.Server. It returns when the cluster accepts writes.
	Start func(*Lab) Copies
	// Apply changes files or running servers, while the nodes are healthy and a client writes. It is nil for a control, which must
	// show no change and no warning.
	Apply func(*Fleet, Copies)
	// Args are extra arguments for replictl plan and replictl run start.
	Args []string
	// Harm is the harm for which the start must be refused. If it is empty, the run must end DONE.
	Harm record.HarmKind
	// AlsoOverride lists other rules that refuse the same run.
	AlsoOverride []record.Rule
	// Names lists texts that the printed plan must contain.
	Names []string
	// Changes maps settings to the values that the record of some node must show after the run. A hidden value is "".
	Changes map[string]string
	// PartlyChecked allows the plan to say "not checked", for drivers that cannot predict everything.
	PartlyChecked bool
	// Then makes further checks at the end. It may be nil.
	Then func(*Fleet, Copies, record.Run)
	// Advice lists what the refused plan advises, in the order in which to follow it. With Advice, the judge does not override the
	// refusal. It follows the advice, and demands that the run then ends DONE without harm. Advice.Follow gets the Copies.
	Advice []Advice
}

const asAdvised = ", as advised"

// Advised returns a copy of a refused drift that follows the advice. The drift itself proves the harm, and the copy proves the cure.
// The copy has no Then.
func (d Drift) Advised(advice ...Advice) Drift {
	d.Name, d.Advice, d.Then = d.Name+asAdvised, advice, nil
	return d
}

// RunDrifts restarts a new cluster for each drift, under a writing client. The judge knows no driver. A run that is not refused
// must leave every acknowledged write on every server. A refusal is right only if the overridden run does the harm that it named.
//
// Every refusal is checked. Whether the harm then happens depends on the server's version, and not on our code. So the refusal is
// overridden for the first drift of each harm and for those with Then or AlsoOverride, and for all drifts only in the full matrix.
func RunDrifts(t *testing.T, drifts ...Drift) {
	proved := map[record.HarmKind]bool{}
	for _, d := range drifts {
		overrides := len(d.Advice) == 0 && (!proved[d.Harm] || d.Then != nil || d.AlsoOverride != nil || testenv.FullMatrix())
		proved[d.Harm] = proved[d.Harm] || overrides
		if !overrides && slices.ContainsFunc(drifts, func(other Drift) bool { return other.Name == d.Name+asAdvised }) {
			continue // the advised copy checks the same refusal
		}
		t.Run(d.Name, func(t *testing.T) {
			t.Parallel()
			lab := NewLab(t)
			trial := &driftTrial{Drift: d, overrides: overrides, cluster: d.Start(lab), f: lab.Attach()}
			defer trial.f.ShowIfFailed()
			trial.run()
		})
	}
}

// AllCompared is a value for Drift.Then. It checks that no node's record says "not checked".
func AllCompared(f *Fleet, _ Copies, run record.Run) {
	for _, n := range f.RunNodes(run.ID) {
		if report := n.StartReport(); report == nil || report.NotChecked != "" {
			f.T.Errorf("want all settings of %s compared; got %+v", n.Node, report)
		}
	}
}

type driftTrial struct {
	Drift
	overrides bool
	f         *Fleet
	cluster   Copies
	writer    *Writer
	probes    int
}

func (d *driftTrial) run() {
	f := d.f
	f.AwaitHealthy()
	d.writer = StartWriter(d.cluster, 100*time.Millisecond)
	defer d.writer.Stop()
	d.awaitWrites()
	f.NoteSetUp()
	f.setUp = slices.DeleteFunc(f.setUp, func(found record.ClusterFinding) bool { return found.Code == record.FindingBadStart }) // Start may stage the drift
	if d.Apply != nil {
		d.Apply(f, d.cluster)
		d.awaitWrites()
	}
	d.checkPlan()
	var run record.Run
	switch {
	case len(d.Advice) > 0:
		d.checkRefusal()
		d.followAdvice()
		run = d.runToDone()
	case d.Harm == "":
		run = d.runToDone()
	default:
		d.checkRefusal()
		if d.overrides {
			run = d.runIntoHarm()
		}
	}
	if d.Then != nil {
		d.Then(f, d.cluster, run)
	}
}

func (d *driftTrial) awaitWrites() {
	goal := d.writer.Count() + 10
	d.f.Timeout.Until(d.f.T, "the client writes", func() bool { return d.writer.Count() >= goal })
}

func (d *driftTrial) plan() []string {
	return slices.Concat([]string{"plan", Quick}, d.Args, d.f.advisedArgs)
}

// followAdvice follows each piece of advice, and waits until the plan is accepted.
func (d *driftTrial) followAdvice() {
	f := d.f
	for _, advice := range d.Advice {
		f.Follow(advice, d.cluster, d.plan()...)
	}
	f.Timeout.For(f.T, "the advice has ended the refusal", func() error {
		if plan := f.Try("", nil, d.plan()...); plan.Exit != 0 {
			return errors.New(plan.Stdout + plan.Stderr)
		}
		return nil
	})
}

// answeredPlan runs replictl plan. It asks twice more at most if an agent was too slow, because that plan tells nothing of the prediction.
func (f *Fleet) answeredPlan(args ...string) (plan testenv.Printed) {
	for range 3 {
		if plan = f.Try("", nil, args...); !strings.Contains(oneLine(plan.Stdout), "the agent did not answer within") {
			break
		}
	}
	return plan
}

func (d *driftTrial) checkPlan() {
	t := d.f.T
	plan := d.f.answeredPlan(d.plan()...)
	printed := oneLine(plan.Stdout + plan.Stderr)
	t.Logf("$ replictl plan\n%s%s", plan.Stdout, plan.Stderr)
	if (plan.Exit != 0) != (d.Harm != "") {
		t.Fatalf("want the harm %q; the plan exited with %d", d.Harm, plan.Exit)
	}
	for _, name := range d.Names {
		if !strings.Contains(printed, name) {
			t.Errorf("want %q in the plan", name)
		}
	}
	unwanted := []string{Password}
	if !d.PartlyChecked {
		unwanted = append(unwanted, "ot checked")
	}
	if d.Apply == nil {
		unwanted = append(unwanted, "SETTING")
	}
	for _, text := range unwanted {
		if strings.Contains(printed, text) {
			t.Errorf("want no %q in the plan", text)
		}
	}
}

func (d *driftTrial) start(more ...string) []string {
	return slices.Concat([]string{"run", "start", Quick, "--yes"}, d.Args, d.f.advisedArgs, more)
}

func (d *driftTrial) runToDone() (run record.Run) {
	f := d.f
	f.Read(&run, d.start()...)
	f.AwaitDone(run.ID)
	d.writer.Stop()
	for _, s := range f.Lab.Servers {
		if _, err := d.read(s); s.Datastore != "" && err != nil {
			f.T.Errorf("the run is DONE, but %s does not answer: %v", s.Name, err)
		}
	}
	f.Timeout.For(f.T, "all servers have all writes", func() error {
		down, behind := d.damage()
		return errors.Join(down, behind, d.lost(d.writer))
	})
	f.AwaitHealthy()
	changes := f.changesOf(run)
	for name, value := range d.Changes {
		if !slices.ContainsFunc(changes, func(c record.SettingChange) bool { return c.Name == name && c.After == value }) {
			f.T.Errorf("want %s changed to %q in a node's record; got %+v", name, value, changes)
		}
	}
	run = f.Run(run.ID)
	if d.Apply == nil {
		f.wantNoChange(run)
		d.checkPlan() // the run has caused a failover, if the datastore has one
		f.judgeControl()
	} else {
		f.JudgeRepair()
	}
	return run
}

func (f *Fleet) changesOf(run record.Run) []record.SettingChange {
	var changes []record.SettingChange
	for _, n := range f.RunNodes(run.ID) {
		if report := n.StartReport(); report != nil {
			changes = append(changes, report.Changes...)
		}
	}
	return changes
}

func (f *Fleet) wantNoChange(run record.Run) {
	warned := slices.ContainsFunc(run.Warnings, func(w record.Error) bool { return w.Code == record.CodeActionWarns })
	if changes := f.changesOf(run); len(changes) > 0 || warned {
		f.T.Errorf("want no change and no warning; got %+v and %+v", changes, run.Warnings)
	}
}

// otherOverrides returns the flags that lift all refusals but that of the harm.
func (d *driftTrial) otherOverrides() []string {
	overrides := []string{"--reason", "to see the harm"}
	for _, rule := range d.AlsoOverride {
		overrides = append(overrides, "--override", string(rule))
	}
	return overrides
}

func (d *driftTrial) checkRefusal() {
	f := d.f
	refused := f.Try("", nil, d.start(append(d.otherOverrides(), "-p", "even_unknown=false")...)...)
	if refused.Exit == 0 || !strings.Contains(refused.Stderr, record.CodeBadStart) || !strings.Contains(refused.Stderr, "even_unknown=false") {
		f.T.Fatalf("want the start refused with bad_start, and a suggestion with the same params; got %+v", refused)
	}
	if d.Harm != record.HarmReplicaLimit && !slices.ContainsFunc(f.Lab.Servers, d.showsHarm) {
		f.T.Error("want the harm shown by node get and repliagent check; got it for no node")
	}
	if d.Harm == record.HarmReplicaLimit { // only a plan compares the files of all nodes
		f.awaitViews(func(c *record.Condition) bool { return len(f.unexplained(c)) <= 1 }, "all views agree, and show at most one finding")
	} else {
		f.judgeCauseAcrossLeaders(Cause{Code: record.FindingBadStart, Names: d.harmedNodes()})
	}
	if d.AlsoOverride != nil {
		return // those rules may refuse the plan itself, so runIntoHarm checks the kind of harm
	}
	plan := f.Try("", nil, slices.Concat(d.plan(), []string{"-o", "json"})...)
	if !strings.Contains(plan.Stdout, strconv.Quote(string(d.Harm))) {
		f.T.Errorf("want the harm %s in the plan; got %+v", d.Harm, plan)
	}
}

func (d *driftTrial) runIntoHarm() (run record.Run) {
	f := d.f
	f.Read(&run, d.start(append(d.otherOverrides(), "--override", record.CodeBadStart)...)...)
	if !slices.ContainsFunc(run.Warnings, func(w record.Error) bool { return w.Data["harm"] == string(d.Harm) }) {
		f.T.Fatalf("want a warning of the harm %s; got %+v", d.Harm, run.Warnings)
	}
	// An ordinary restart also takes a server down, and lets it fall behind. So the same damage has to last.
	const lasting = 20 * time.Second
	var last string
	var since time.Time
	(3 * f.Timeout).For(f.T, "the overridden run does the harm "+string(d.Harm), func() error {
		seen := d.harmSeen(run.ID)
		if seen == nil {
			last = ""
			return errors.New("there is no such damage")
		}
		if seen.Error() != last {
			last, since = seen.Error(), time.Now()
		}
		if time.Since(since) < lasting {
			return fmt.Errorf("%s, but not yet for %s", last, lasting)
		}
		return nil
	})
	f.T.Logf("the overridden run did harm: %s", last)
	return f.Run(run.ID)
}

// harmedNodes returns the nodes whose agents predict a harm.
func (d *driftTrial) harmedNodes() (names []string) {
	for _, n := range d.f.Nodes() {
		if hasPredicted(n) && len(n.Upkeep.NextStart.Harms) > 0 {
			names = append(names, n.NodeID)
		}
	}
	return names
}

func (d *driftTrial) showsHarm(s *Server) bool {
	if s.Datastore == "" || !strings.Contains(d.f.Do("node", "get", s.Name), "Bad start:") {
		return false
	}
	printed, _ := d.f.Check(s)
	return strings.Contains(printed, "Bad start:")
}

// harmSeen describes the current damage that d.Harm can cause, or returns nil.
func (d *driftTrial) harmSeen(runID string) error {
	acknowledged := d.writer.SoFar()
	down, behind := d.damage()
	switch d.Harm {
	case record.HarmFileError:
		return down
	case record.HarmLosesData:
		return d.lost(acknowledged)
	case record.HarmForeignSource, record.HarmCannotFollow:
		return behind
	case record.HarmReplicaLimit: // a failover manager keeps the old limit instead, so that the restart has no effect
		if run := d.f.Run(runID); down == nil && behind == nil && run.State == record.RunFailed &&
			slices.ContainsFunc(d.f.Nodes(), func(n record.Node) bool { return n.Upkeep != nil && n.Upkeep.NeedsRestart != "" }) {
			return errors.New("a node still needs its restart")
		}
	}
	return errors.Join(down, behind)
}

func (d *driftTrial) read(s *Server) (map[int]bool, error) {
	if s.Datastore == "" {
		return nil, errors.New("it is not a member")
	}
	ctx, cancel := context.WithTimeout(d.f.T.Context(), 5*time.Second)
	defer cancel()
	return d.cluster.WrittenOn(ctx, s)
}

// damage writes a new number. It names the servers that do not answer, and the servers that do not get the number within a second.
func (d *driftTrial) damage() (down, behind error) {
	ctx, cancel := context.WithTimeout(d.f.T.Context(), 5*time.Second)
	defer cancel()
	d.probes++
	probe := 1<<30 + d.probes
	_ = d.cluster.Write(ctx, probe) // if the write fails, all servers count as behind
	time.Sleep(time.Second)
	for _, s := range d.f.Lab.Servers {
		switch stored, err := d.read(s); {
		case s.Datastore == "":
		case err != nil:
			down = errors.Join(down, fmt.Errorf("%s is down", s.Name))
		case !stored[probe]:
			behind = errors.Join(behind, fmt.Errorf("%s gets no new writes", s.Name))
		}
	}
	return down, behind
}

// lost names the first server that answers, but lacks an acknowledged write.
func (d *driftTrial) lost(acknowledged *Writer) error {
	for _, s := range d.f.Lab.Servers {
		if stored, err := d.read(s); err == nil && len(acknowledged.Lost(stored, func(time.Time) bool { return false })) > 0 {
			return fmt.Errorf("%s lacks acknowledged writes", s.Name)
		}
	}
	return nil
}
