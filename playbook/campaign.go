package playbook

import (
	"maps"
	"reflect"
	"slices"
	"time"

	"github.com/replicante-io/playbooks/internal/expr"
	"github.com/replicante-io/playbooks/internal/yamltree"
	"github.com/replicante-io/playbooks/record"
)

// A campaign is represented as a Spec whose stages select clusters instead of nodes. It uses only these fields of Stage: Name,
// Targets, OrderBy, AllowEmpty, Batch (for at_once), MaxFailures, OnFailure, Approval and Run.

// ChildRun describes the run that a campaign stage starts in each of its clusters.
type ChildRun struct {
	Playbook  string
	Params    *Template     // nil if there are no params
	WaitAfter time.Duration // the delay before the next stage

	written any            // the decoded value of the key "run"
	place   record.Problem // the position of the playbook's name in the YAML text
}

// Same reports whether two stages start the same playbook with the same params.
func (r *ChildRun) Same(other *ChildRun) bool { return reflect.DeepEqual(r.written, other.written) }

// Problem returns an unknown_playbook problem, positioned at the name of the stage's playbook.
func (r *ChildRun) Problem(message string) record.Problem {
	p := r.place
	p.Code, p.Message = codeUnknownPlaybook, "playbook: "+message
	return p
}

// IsCampaign reports whether the stages take clusters instead of nodes.
func (s *Spec) IsCampaign() bool { return len(s.Stages) > 0 && s.Stages[0].Run != nil }

// Children returns the sorted names of the playbooks that a campaign starts.
func (s *Spec) Children() []string {
	names := map[string]bool{}
	for i := range s.Stages {
		if run := s.Stages[i].Run; run != nil {
			names[run.Playbook] = true
		}
	}
	return slices.Sorted(maps.Keys(names))
}

// Everywhere returns the stored spec of a campaign that starts a playbook in all its clusters at once, and continues after failures.
func Everywhere(playbook string) record.Document {
	return record.Document{"kind": record.KindCampaign, "stages": []any{map[string]any{
		"name": "clusters", "at_once": "100%", "on_failure": string(FailureContinue), "run": map[string]any{"playbook": playbook},
	}}}
}

// campaign parses a Campaign document. It also returns the YAML value of the name, if the name is valid.
func (w *walk) campaign(root yamltree.Value) (p *Playbook, name yamltree.Value) {
	p = &Playbook{}
	o := w.top(root, campaignKeys)
	if v := o.Get("metadata"); v.Given() {
		name = w.metadata(v, p)
	}
	if v := o.Get("spec"); v.Given() {
		p.Spec = w.campaignSpec(v)
		if v.IsMapping() {
			p.Document = w.storedSpec(v)
			p.Document["kind"] = record.KindCampaign
		}
	}
	o.End()
	return p, name
}

func (w *walk) campaignSpec(v yamltree.Value) *Spec {
	spec := &Spec{}
	o, ok := w.Object(v, campaignSpecKeys)
	if !ok {
		return spec
	}
	defer o.End()
	w.advise()
	spec.Description, _ = o.Text("description")
	names := map[string]int{}
	o.List("params", func(_ int, v yamltree.Value) { spec.Params = append(spec.Params, w.param(v, names)) })
	spec.Windows = w.windows(o.Get("windows"))
	w.useScope(newScope(spec.Params, nil))
	w.exprs.Scope.Hide("a campaign works on clusters, so its expressions can use only cluster, params and run", "node", "nodes", "results")
	spec.Approval = w.approval(o, -1)
	names = map[string]int{}
	o.List("stages", func(i int, v yamltree.Value) { spec.Stages = append(spec.Stages, w.campaignStage(v, i, names)) })
	spec.warnings = w.advice.Problems()
	return spec
}

func (w *walk) campaignStage(v yamltree.Value, index int, names map[string]int) Stage {
	s := Stage{Run: &ChildRun{}}
	o, ok := w.Object(v, campaignStageKeys)
	if !ok {
		return s
	}
	defer o.End()
	s.Name = w.name(o.Get("name"), names)
	s.Targets = w.exprs.Expr(o.Get("targets"), expr.ForNode, index)
	s.OrderBy = w.exprs.Expr(o.Get("order_by"), expr.ForOrder, index)
	s.AllowEmpty = o.Bool("allow_empty")
	s.Batch = w.sizes(o, "at_once", w.size)
	s.MaxFailures = o.Amount("max_failures")
	s.OnFailure = choice[OnFailure](o, "on_failure")
	s.Approval = w.approval(o, index)
	s.Run.WaitAfter = o.Duration("wait_after")
	if v := o.Get("run"); v.Given() {
		w.childRun(v, index, s.Run)
	}
	return s
}

func (w *walk) childRun(v yamltree.Value, index int, run *ChildRun) {
	o, ok := w.Object(v, childRunKeys)
	if !ok {
		return
	}
	defer o.End()
	run.written = v.Decode()
	playbook, name := w.startedName(o.Get("playbook"))
	run.Playbook = playbook
	if name.Given() {
		run.place = w.Problem(name, "", "")
	}
	if v := o.Get("params"); v.Given() {
		run.Params = w.exprs.Template(v, index)
		if run.Params.NamesSecrets() {
			w.Add(v, yamltree.CodeBadValue, "cannot name a secret, because params are stored; name it in the args of the playbook")
		}
	}
}

// notForClusters maps the playbook keys that a campaign rejects to a hint on what to do instead.
var notForClusters = map[string]string{
	"pick":            "a campaign stage runs on every cluster that it selects; choose fewer with targets",
	"together":        "the runs of different clusters cannot be kept from stopping; move the key \"together\" to the playbook",
	"rollback":        "each cluster is rolled back by its own run; put rollback into the playbook",
	"always":          "each cluster is cleaned up by its own run; move the key \"always\" to the playbook",
	"windows":         "windows are a key of spec, of the playbook, or of the Cluster",
	"batch":           "write at_once",
	"batch_pause":     "clusters are not taken in batches; wait_after pauses between stages",
	"steps":           "a stage of a campaign starts a playbook: write run: {playbook: <name>}",
	"groups":          "give each group of clusters a stage of its own",
	"guard":           "a guard is about the nodes of one cluster; put it into the playbook, or into the Cluster",
	"health":          "health is about nodes; put it into the playbook",
	"max_unavailable": "it counts nodes; put it into the playbook or the Cluster, and limit clusters with at_once",
	"maintenance":     "it is about one cluster; put it into the playbook",
}
