package campaign

import (
	"cmp"
	"maps"
	"slices"

	"github.com/replicante-io/playbooks/controller/policy/choose"
	"github.com/replicante-io/playbooks/controller/policy/ledger"
	"github.com/replicante-io/playbooks/playbook"
	"github.com/replicante-io/playbooks/record"
)

// Covers reports whether a cluster is within the scope of a campaign's run.
func Covers(run *record.Run, fleet Fleet, cluster string) bool {
	return record.MatchesCluster([]string{run.Cluster}, cluster) && (len(run.Nodes) == 0 || slices.Contains(run.Nodes, cluster)) &&
		run.Campaign.Selector.Selects(fleet.Labels(cluster))
}

// labels returns the labels by which stages select a cluster. The labels are frozen once the cluster has had a child, so that a
// label change cannot cause an extra child.
func (e *Engine) labels(n *ledger.Node) map[string]string {
	if hadChild(n) {
		return n.Labels
	}
	return e.fleet.Labels(n.ID())
}

// relabelled returns an error if a selected cluster's labels have changed and no longer match the stage. It returns nil while the
// cluster has an unfinished child.
func (e *Engine) relabelled(stage *playbook.Stage, n *ledger.Node) *record.Error {
	labels := e.fleet.Labels(n.ID())
	if child := n.Child(); maps.Equal(labels, n.Labels) || child != nil && child.State != "" && !child.State.Final() {
		return nil
	}
	if matches, err := e.targets(stage, n.ID(), labels); matches || err != nil {
		return err
	}
	return &record.Error{Code: record.CauseRelabelled, Data: record.Document{"stage": stage.Name}}
}

// leftForLabels reports whether a stage has skipped a cluster because its labels had changed. The entry may be nil.
func leftForLabels(entry *record.NodeStage) bool {
	return entry != nil && entry.State == record.NodeStageSkipped && entry.Cause != nil && entry.Cause.Code == record.CauseRelabelled
}

func (e *Engine) vars(cluster string, labels map[string]string) playbook.Vars {
	vars := e.view.RunVars()
	vars["cluster"] = playbook.ClusterVar(cluster, labels)
	return vars
}

// undecided converts an expression's error to a record.Error whose message refers to a cluster rather than a node.
func undecided(place choose.Place, err error) *record.Error {
	failure := place.Failure(err)
	failure.Data["campaign"] = true
	return failure
}

// targets reports whether the targets of a stage select a cluster.
func (e *Engine) targets(stage *playbook.Stage, cluster string, labels map[string]string) (bool, *record.Error) {
	if selected := e.ledger.Run.Campaign.Selector.Selects(labels); !selected || stage.Targets == nil {
		return selected, nil
	}
	selected, err := stage.Targets.Bool(e.vars(cluster, labels))
	if err != nil {
		return false, undecided(choose.Place{Key: "targets", Stage: stage.Name, Node: cluster}, err)
	}
	return selected, nil
}

// isFor reports whether a stage should select a cluster. It returns false if an earlier stage has started the same run in that cluster.
func (e *Engine) isFor(stage *playbook.Stage, n *ledger.Node) (bool, *record.Error) {
	for i := range n.Stages {
		if !leftForLabels(&n.Stages[i]) && e.ledger.Spec.Stages[e.ledger.SpecIndex(n.Stages[i].Name)].Run.Same(stage.Run) {
			return false, nil
		}
	}
	return e.targets(stage, n.ID(), e.labels(n))
}

// nextStage returns the index of the first stage, starting at index `from`, that selects the cluster or fails to evaluate its
// targets. It returns -1 if there is no such stage.
func (e *Engine) nextStage(n *ledger.Node, from int) int {
	for i := from; i < len(e.ledger.Spec.Stages); i++ {
		if selected, err := e.isFor(&e.ledger.Spec.Stages[i], n); selected || err != nil {
			return i
		}
	}
	return -1
}

// Ahead returns the first stage that has an unfinished child in a cluster, or that will start a child in that cluster according to the
// current labels. It returns "" if there is no such stage.
func (e *Engine) Ahead(cluster string) string {
	run, n := &e.ledger.Run, e.ledger.Node(cluster)
	if n == nil && Covers(run, e.fleet, cluster) {
		n = &ledger.Node{RunNode: record.RunNode{Node: cluster}}
	}
	if n == nil || e.ledger.Ended() || run.Outcome != "" || n.State.Final() && n.State != record.NodeSkipped {
		return ""
	}
	from := run.StageIndex
	if e.ledger.StageOpen() { // the current stage has already selected its clusters
		from++
	}
	if entry := n.LastEntry(); entry != nil {
		at := e.ledger.SpecIndex(entry.Name)
		if n.Followed() || entry.State == record.NodeStagePending && e.relabelled(&e.ledger.Spec.Stages[at], n) == nil {
			return entry.Name
		}
		from = max(from, at+1)
	}
	if next := e.nextStage(n, from); next >= 0 {
		return e.ledger.Spec.Stages[next].Name
	}
	return ""
}

// selection describes the clusters that the current stage would get if it opened now.
type selection struct {
	fresh   []*ledger.Node // known clusters that have no entry for the stage yet
	added   []string       // clusters that the run does not know yet
	resumed int            // the number of clusters with an unfinished entry from before a retry
	matched bool           // true if `targets` matches at least one cluster that has nodes, in any state
}

func (s *selection) empty() bool { return len(s.fresh)+len(s.added)+s.resumed == 0 }

// selectClusters selects the clusters of the current stage. Clusters that are new to the campaign are added only the first time that
// the stage opens.
func (e *Engine) selectClusters() (s selection, err *record.Error) {
	stage, first := e.ledger.StageSpec(), e.ledger.Stage().StartTS == nil
	for _, n := range e.ledger.Nodes {
		if entry := n.EntryIn(stage.Name); entry != nil {
			s.matched = true
			if entry.State == record.NodeStagePending || entry.State == record.NodeStageActing {
				s.resumed++
			}
			continue
		}
		matches, err := e.targets(stage, n.ID(), e.labels(n))
		if err != nil {
			return s, err
		}
		s.matched = s.matched || matches && e.fleet.HasNodes(n.ID())
		last := n.LastEntry()
		ready := (last == nil || leftForLabels(last)) && (!n.State.Final() || n.State == record.NodeSkipped && first) ||
			last != nil && last.State == record.NodeStageDone && !n.State.Final() && e.ledger.SpecIndex(last.Name) < e.ledger.Run.StageIndex
		if selected, _ := e.isFor(stage, n); matches && ready && selected {
			s.fresh = append(s.fresh, n)
		}
	}
	for _, cluster := range e.fleet.Clusters() {
		if !first || e.ledger.Node(cluster) != nil || !Covers(&e.ledger.Run, e.fleet, cluster) {
			continue
		}
		if matches, err := e.targets(stage, cluster, e.fleet.Labels(cluster)); err != nil {
			return s, err
		} else if matches {
			s.matched, s.added = s.matched || e.fleet.HasNodes(cluster), append(s.added, cluster)
		}
	}
	return s, nil
}

// sorted sorts clusters by the stage's order_by. It uses the labels that the clusters had when they were selected.
func (e *Engine) sorted(stage *playbook.Stage, clusters []*ledger.Node) ([]*ledger.Node, *record.Error) {
	if stage.OrderBy == nil {
		return clusters, nil
	}
	keys := map[*ledger.Node]any{}
	for _, n := range clusters {
		var err error
		if keys[n], err = stage.OrderBy.Value(e.vars(n.ID(), n.Labels)); err != nil {
			return nil, undecided(choose.Place{Key: "order_by", Stage: stage.Name, Node: n.ID()}, err)
		}
	}
	var failure error
	slices.SortStableFunc(clusters, func(a, b *ledger.Node) int {
		order, err := playbook.Compare(keys[a], keys[b])
		failure = cmp.Or(failure, err)
		return order
	})
	if failure != nil {
		return nil, undecided(choose.Place{Key: "order_by", Stage: stage.Name}, failure)
	}
	return clusters, nil
}

// params returns the params of a stage's child in a cluster.
func (e *Engine) params(stage *playbook.Stage, n *ledger.Node) (record.Document, *record.Error) {
	if e.ledger.Run.Campaign.Implicit {
		return e.ledger.Run.Params, nil
	}
	params, _, err := stage.Run.Params.Resolve(e.vars(n.ID(), e.fleet.Labels(n.ID())))
	if err == nil {
		err = record.CheckStorable(params, maxParams)
	}
	if err != nil {
		return nil, undecided(choose.Place{Key: "run.params", Stage: stage.Name, Node: n.ID()}, err)
	}
	return params, nil
}

// maxParams limits the size of a child's params, in bytes, because every cluster's record has a copy.
const maxParams = 16 << 10

// Create adds a record for each covered cluster to the commit that creates a campaign's run. It returns the campaign's plan, which
// assumes that nothing fails or changes. The error says why the campaign could not finish.
func Create(create *record.Commit, spec *playbook.Spec, fleet Fleet) (*record.PlanCampaign, *record.Error) {
	clusters := slices.DeleteFunc(fleet.Clusters(), func(cluster string) bool { return !Covers(&create.Run, fleet, cluster) })
	trial := *create
	ledger.CreateCampaign(&trial, spec, clusters, func(string) string { return spec.Stages[0].Name })
	e, _ := Load(trial.Run, spec, trial.Nodes, fleet) // cannot fail, because each stage has a record
	plan, err := e.plan()
	ledger.CreateCampaign(create, spec, clusters, func(cluster string) string {
		stages := e.ledger.Node(cluster).Stages
		if len(stages) == 0 {
			plan.Unselected = append(plan.Unselected, cluster)
			return ""
		}
		if !fleet.HasNodes(cluster) {
			plan.WithoutNodes = append(plan.WithoutNodes, cluster)
		}
		return stages[0].Name
	})
	return plan, err
}

// plan simulates the cluster selection of all stages. It modifies the records, so discard the engine afterwards.
func (e *Engine) plan() (*record.PlanCampaign, *record.Error) {
	plan := &record.PlanCampaign{Stages: []record.PlanCampaignStage{}}
	for e.ledger.Stage() != nil {
		stage := e.ledger.StageSpec()
		s, err := e.selectClusters()
		if err == nil && !s.matched && !stage.AllowEmpty {
			err = noClusters(stage)
		}
		if err == nil {
			for _, n := range s.fresh {
				e.ledger.SelectCluster(n, e.labels(n))
			}
			s.fresh, err = e.sorted(stage, s.fresh)
		}
		if err != nil {
			return plan, err
		}
		planned := e.describe(stage, len(s.fresh))
		var last []record.PlanCluster
		for _, n := range s.fresh {
			e.ledger.SetEntry(n, n.LastEntry(), record.NodeStageDone, nil)
			if !e.fleet.HasNodes(n.ID()) {
				continue
			}
			if cluster := e.planCluster(stage, n); cluster.Last {
				last = append(last, cluster)
			} else {
				planned.Clusters = append(planned.Clusters, cluster)
			}
		}
		planned.Clusters = append(planned.Clusters, last...)
		plan.Stages = append(plan.Stages, planned)
		e.ledger.CloseClusterStage(record.StageDone)
	}
	return plan, nil
}

func (e *Engine) planCluster(stage *playbook.Stage, n *ledger.Node) record.PlanCluster {
	cluster := record.PlanCluster{Cluster: n.ID(), Waiting: e.startBlocker(stage, n)}
	cluster.Params, cluster.Error = e.params(stage, n)
	if cluster.Waiting == nil {
		cluster.Waiting = e.wouldWait(stage, n)
		cluster.Last = cluster.Waiting != nil
	}
	return cluster
}

// describe returns the plan of a stage, without its clusters.
func (e *Engine) describe(stage *playbook.Stage, total int) record.PlanCampaignStage {
	planned := record.PlanCampaignStage{
		Name: stage.Name, Playbook: stage.Run.Playbook, Revision: e.ledger.Run.Campaign.Revisions[stage.Run.Playbook],
		Approval: stage.Approval.Planned(e.view.RunVars()), MaxFailures: stage.MaxFailures.Of(total), OnFailure: string(stage.OnFailure),
		Clusters: []record.PlanCluster{},
	}
	for _, size := range stage.Batch {
		planned.AtOnce = append(planned.AtOnce, max(1, size.Of(total)))
	}
	if stage.Run.WaitAfter > 0 {
		planned.WaitAfter = stage.Run.WaitAfter.String()
	}
	return planned
}

func noClusters(stage *playbook.Stage) *record.Error {
	data := record.Document{"stage": stage.Name}
	if stage.Targets != nil {
		data["targets"] = stage.Targets.String()
	}
	return &record.Error{Code: record.CodeNoClusters, Data: data}
}
