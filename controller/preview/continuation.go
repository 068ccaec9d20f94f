package preview

import (
	"slices"
	"time"

	"github.com/replicante-io/playbooks/controller/policy"
	"github.com/replicante-io/playbooks/controller/policy/choose"
	"github.com/replicante-io/playbooks/controller/policy/ledger"
	"github.com/replicante-io/playbooks/playbook"
	"github.com/replicante-io/playbooks/record"
)

// Progress is a snapshot of an existing run. A preview does not modify it.
type Progress struct {
	Run   record.Run
	Nodes []record.RunNode
	Spec  *playbook.Spec
	Now   time.Time
}

// Continue starts a preview of the remaining work of an unfinished run. It assumes that the run continues now and that its open
// batches pass. The plan omits those batches. See New for the other arguments.
func Continue(p Progress, cluster *playbook.Cluster, known []record.Node, grace time.Duration) (*Simulation, error) {
	run := ledger.Unhindered(p.Run)
	pass := ledger.New(run, p.Spec).Pass
	h := horizonOf(&run, p.Spec, pass.Kind, pass.Number)
	assumed, err := continuedSpec(p.Spec, &run, cluster, h)
	if err != nil {
		return nil, err
	}
	nodes := make([]record.RunNode, len(p.Nodes))
	for i := range p.Nodes {
		nodes[i] = ledger.PastItsSteps(p.Nodes[i], pass)
	}
	s := &Simulation{facts: choose.NewFacts(0, known), now: p.Now, locked: map[string]bool{}}
	config := policy.Config{Grace: grace, Simulated: true, Cluster: assumedCluster(cluster)}
	if s.engine, err = policy.Load(config, run, assumed, nodes, known); err != nil {
		return nil, err
	}
	observed := p.Run
	observed.CreatedTS = p.Now
	s.draft = newDraft(describe(observed, p.Nodes, p.Spec, cluster, s.facts, h), p.Spec)
	s.draft.continueFrom(&p.Run, s.engine.Records())
	for _, id := range policy.Busy(nodes) {
		s.locked[id] = true
	}
	s.begin(known)
	return s, nil
}

// continuedSpec returns the playbook for simulating an existing run. It keeps every stage, because the run's records refer to all of
// them. A stage whose targets are not known yet selects no nodes.
func continuedSpec(spec *playbook.Spec, run *record.Run, cluster *playbook.Cluster, h horizon) (*playbook.Spec, error) {
	none, err := policy.Where(spec, "false")
	if err != nil {
		return nil, err
	}
	assumed := &playbook.Spec{Membership: spec.Membership, Together: spec.Together, FinalCheck: spec.FinalCheck}
	for i := range spec.Stages {
		written := &spec.Stages[i]
		stage := assumedStage(written, limits(cluster, run) && choose.Ruled(written), h)
		if len(h.hiddenTargets(written)) > 0 {
			stage.Targets, stage.Groups, stage.AllowEmpty = none, nil, true // keep Pick, which excludes the stage from newcomer passes
		}
		if run.Rollback != nil {
			stage.Rollback = assumedSteps(written.Rollback, h)
			if written.Name == run.Rollback.Stage {
				stage.OnFailure = written.OnFailure // on_failure decides which stages are rolled back
			}
		}
		assumed.Stages = append(assumed.Stages, stage)
	}
	return assumed, nil
}

// continueFrom reduces the draft to the remaining stages and the outstanding approvals of an existing run.
func (d *draft) continueFrom(run *record.Run, r *ledger.Records) {
	d.RunID, d.Stages, d.stages = run.ID, []record.PlanStage{}, map[stageID]int{}
	d.ending = run.Outcome != "" || run.State == record.RunCancelling
	if run.State != record.RunPendingApprove {
		d.Approval = nil
	}
	for i := range run.Stages {
		if stage := d.described[run.Stages[i].Name]; run.Stages[i].Approved {
			stage.Approval = nil
			d.described[stage.Name] = stage
		}
	}
	for _, n := range r.Nodes {
		d.failed[n.ID()] = hasFailed(n, r) // do not report earlier failures again
	}
	for _, stage := range r.Pass.Stages[min(r.Run.StageIndex, len(r.Pass.Stages)):] {
		switch id := (stageID{stage.Name, r.Pass.Kind, r.Pass.Number}); {
		case r.Ending():
		case r.StageRecord(id.name, id.pass, id.number).State == record.StageRunning:
			d.addStage(r, id)
		case !d.ending || r.Pass.AfterOutcome():
			d.listStage(id)
		}
	}
}

// hasFailed reports whether a node is FAILED, or will return to FAILED because of an earlier failure.
func hasFailed(n *ledger.Node, r *ledger.Records) bool {
	return n.State == record.NodeFailed || n.Reopened() && n.Before.State == record.NodeFailed || r.Ending() && n.BeforeRetry() != nil
}

// dropHidden clears the simulated figures of stages whose targets are not known yet.
func (d *draft) dropHidden() {
	for i := range d.Stages {
		if stage := &d.Stages[i]; slices.Contains(stage.AtRunTime, "targets") || slices.Contains(stage.AtRunTime, "groups") {
			stage.Total, stage.MaxFailures, stage.DefaultLimit, stage.Groups, stage.AtOnce, stage.Batches = 0, 0, 0, nil, 0, []record.PlanBatch{}
		}
	}
}
