package start

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"

	"github.com/replicante-io/playbooks/access"
	"github.com/replicante-io/playbooks/controller/policy"
	"github.com/replicante-io/playbooks/controller/policy/choose"
	"github.com/replicante-io/playbooks/internal/calendar"
	"github.com/replicante-io/playbooks/playbook"
	"github.com/replicante-io/playbooks/record"
	"github.com/replicante-io/playbooks/store"
)

// This file decides whether a run may hold the neighbours of its nodes. The start asks for all of them, and each linked hold asks again.

const pairAdvice = "run repliagent pair as root on that machine, after upgrading any agent there that is of an earlier release"

func nameOf(key record.NodeKey) string {
	if key == record.ControlPlaneKey {
		return "the control plane"
	}
	return "node " + key.Node + " of cluster " + key.Cluster
}

// objection is why a node's neighbours cannot be held.
type objection struct{ code, cause, advice string }

func shared(advice, format string, args ...any) *objection {
	return &objection{record.CodeSharedMachine, fmt.Sprintf(format, args...), advice}
}

func (o *objection) about(nodes ...string) record.Error {
	why := record.NodeReason{Key: record.ReasonSharedMachine, Cause: o.cause, Advice: o.advice}
	return record.Error{Code: o.code, Data: caveatData(why, policy.Met{Nodes: nodes})}
}

// checkNeighbours returns what forbids a new run to hold the neighbours that it may affect. It gives the run the clusters of those
// neighbours, and leaves out the nodes whose machines it will not reboot.
func (s *Starter) checkNeighbours(ctx context.Context, d *Draft) (forbidding []record.Error, err error) {
	run := &d.Commit.Run
	work := policy.MachineSteps(d.Commit, d.Spec, d.Nodes)
	if len(work) > 0 || run.Hold.IsLinked() {
		run.Playbook.Spec = maps.Clone(run.Playbook.Spec)
		run.Playbook.Spec[record.KeyOfNeighbours] = true
	}
	if len(work) == 0 {
		run.Warnings = append(run.Warnings, notHeld(run.Hold, d.Nodes)...)
		return nil, nil
	}
	var keys []record.NodeKey
	for _, w := range work {
		keys = append(keys, w.Affected...)
	}
	known, skipped := s.fleet.Inventory.Lookup(keys), map[string]*record.Error{}
	run.AlsoIn = otherClusters(run.Cluster, work, known)
	if err := s.checkRights(ctx, d); err != nil {
		return nil, err
	}
	if run.Overrides(record.RuleSharedMachine) {
		o := shared("", "the run goes on without a hold on %s", nameOf(keys[0]))
		run.Warnings = append(run.Warnings, o.about(work[0].Node.NodeID))
		return nil, nil
	}
	var first *objection
	var refused []string
	for _, w := range work {
		o := cmp.Or(s.objectToMachine(run, w, known), objectToStep(d.Spec, w))
		stays := slices.IndexFunc(w.Affected, func(key record.NodeKey) bool { return StaysPrimary(known[key]) })
		switch {
		case o != nil && (first == nil || o.code == first.code):
			first, refused = cmp.Or(first, o), append(refused, w.Node.NodeID)
		case o == nil && stays >= 0 && w.Due && run.Hold == nil:
			skipped[w.Node.NodeID] = choose.AboutNeighbour(record.CauseNeighbourStays, w.Affected[stays])
		}
	}
	if first != nil {
		return []record.Error{first.about(refused...)}, nil
	}
	if o := s.objectToWindows(run, d.Spec, work); o != nil {
		return []record.Error{o.about(work[0].Node.NodeID)}, nil
	}
	if err := s.addRebooted(ctx, d, skipped); err != nil {
		return nil, err
	}
	skip(d.Commit, skipped)
	run.Warnings = append(run.Warnings, s.machineWarnings(ctx, work, known)...)
	return nil, nil
}

// notHeld warns the holder of one node that the rest of its machine stays in service. The hold may be nil.
func notHeld(h *record.Hold, nodes []record.Node) []record.Error {
	at := slices.IndexFunc(nodes, func(n record.Node) bool { return h != nil && n.NodeID == h.Node })
	if at < 0 || h.IsLinked() {
		return nil
	}
	others := choose.MayAffect(&playbook.Step{Action: record.ActionReboot}, &nodes[at], true)
	if len(others) == 0 {
		return nil
	}
	o := objection{record.CodeRisk, "its machine also has " + nameOf(others[0]) + ", which this hold does not cover",
		"before you reboot or stop the machine, release the node, and ask again with --machine"}
	return []record.Error{o.about(h.Node)}
}

// otherClusters returns the clusters, besides own, of the neighbours that name their nodes too.
func otherClusters(own string, work []policy.MachineWork, known map[record.NodeKey]*record.Node) []string {
	clusters := map[string]bool{}
	for _, w := range work {
		for _, key := range w.Affected {
			if other := known[key]; key.Cluster != own && other != nil && other.Names(w.Node.Key()) {
				clusters[key.Cluster] = true
			}
		}
	}
	return slices.Sorted(maps.Keys(clusters))
}

// StaysPrimary reports whether a node, which may be nil, is a primary that may neither hand its role over nor stop in place.
func StaysPrimary(n *record.Node) bool {
	return n != nil && slices.ContainsFunc(n.Upkeep.AllCaveats(), func(c record.Caveat) bool { return c.ExcludesNode() })
}

// objectToStep refuses a step before which the run cannot wait for holds.
func objectToStep(spec *playbook.Spec, w policy.MachineWork) *objection {
	const advice = "use the built-in playbooks for that step"
	switch name := nameOf(w.Affected[0]); {
	case spec.Maintenance != nil || len(spec.Together) > 0:
		return shared(advice, "step %s also affects %s, and a playbook with maintenance or together cannot wait for its hold", w.Step.Name, name)
	case w.Step.Always:
		return shared(advice, "step %s also affects %s, and a step with always cannot wait for its hold", w.Step.Name, name)
	}
	return nil
}

// objectToMachine returns why the neighbours that a step affects cannot be held together with their node, or nil.
func (s *Starter) objectToMachine(run *record.Run, w policy.MachineWork, known map[record.NodeKey]*record.Node) *objection {
	all := []*record.Node{w.Node}
	for _, key := range w.Affected {
		other := known[key]
		switch {
		case key == record.ControlPlaneKey:
			continue
		case other == nil || !other.Names(w.Node.Key()):
			return shared(pairAdvice, "it names %s as its neighbour, but no agent of that node names it", nameOf(key))
		case other.Disabled:
			return shared("enable that node, or remove it from the machine", "its neighbour, %s, is disabled", nameOf(key))
		}
		if o := objectToNeighbour(run, w, other); o != nil {
			return o
		}
		for _, earlier := range all {
			if _, twice := choose.SharedCopy(earlier, other); twice {
				return shared("move one of them to another machine", "its machine has two copies of the same data, on nodes %s and %s of cluster %s", earlier.NodeID, other.NodeID, key.Cluster)
			}
		}
		all = append(all, other)
		together := len(slices.DeleteFunc(slices.Clone(all), func(n *record.Node) bool { return n.ClusterID != key.Cluster }))
		if most := s.maxUnavailable(run, w.Stage, key.Cluster); most > 0 && together > most {
			return shared("raise max_unavailable", "its machine has %d nodes of cluster %s, and max_unavailable is %d", together, key.Cluster, most)
		}
	}
	return nil
}

// maxUnavailable returns the explicit limit that applies to a cluster, or 0. The stage may be nil.
func (s *Starter) maxUnavailable(run *record.Run, stage *playbook.Stage, cluster string) (most int) {
	own, size := cluster == run.Cluster, s.fleet.Inventory.Size(cluster)
	if rules := s.fleet.Rules.For(cluster).Document; rules != nil && rules.MaxUnavailable != nil && !(own && run.Overrides(record.RuleLimit)) {
		most = max(1, rules.MaxUnavailable.Of(size))
	}
	if own && stage != nil && stage.MaxUnavailable != nil {
		most = min(cmp.Or(most, size), choose.MaxUnavailable(stage, size))
	}
	return most
}

// objectToNeighbour applies what a neighbour's agent reports, if the step is due. An override counts only in the run's own cluster.
func objectToNeighbour(run *record.Run, w policy.MachineWork, other *record.Node) *objection {
	if !w.Due {
		return nil
	}
	action, effect, overrides := w.Step.Action, record.EffectRestart, &record.Run{}
	if choose.RebootsMachine(w.Step, w.Node) || w.Step.IsHold() && run.Hold.BootID != "" {
		action, effect = record.ActionReboot, record.EffectReboot
	}
	if other.ClusterID == run.Cluster {
		overrides = run
	}
	if word := record.AllowedBy[action]; word != "" && other.Kinds != nil && !slices.Contains(other.Kinds, action) {
		return shared("add "+word+" to datastore.allow in its agent's file, and restart that agent", "its neighbour, %s, does not allow the action %s", nameOf(other.Key()), word)
	}
	prefix := "for its neighbour, " + nameOf(other.Key()) + ": "
	for _, c := range other.Upkeep.AllCaveats() {
		if why := c.AsReason(); c.Forbids(overrides) && c.AppliesTo(cmp.Or(action, record.ActionLeave), effect, other.Status) && (effect == record.EffectReboot || c.Code == record.CodeDataLoss) {
			return shared(why.Advice, "%s", prefix+why.Cause)
		}
	}
	if next := cmp.Or(other.Upkeep.NextStart, &record.NextStart{}); len(next.Harms) > 0 && !overrides.Overrides(record.RuleBadStart) {
		return shared(next.Harms[0].Advice, "%s", prefix+next.Harms[0].Cause)
	}
	return nil
}

// CheckLinked returns why a run may not hold a neighbour of one of its nodes now, or nil.
func (s *Starter) CheckLinked(run *record.Run, node string, turn *record.MachineTurn) error {
	own := record.NodeKey{Cluster: run.Cluster, Node: node}
	w := policy.MachineWork{Step: &playbook.Step{Name: turn.Step, Action: turn.Action}, Due: true}
	if turn.Reboots {
		w.Step.Action = record.ActionReboot
	} else if run.Hold != nil {
		w.Step.WaitFor = &playbook.WaitFor{Kind: playbook.EffectRelease}
	}
	for _, h := range turn.Holds {
		w.Affected = append(w.Affected, h.Key())
	}
	known := s.fleet.Inventory.Lookup(append(slices.Clone(w.Affected), own))
	w.Node = cmp.Or(known[own], &record.Node{ClusterID: own.Cluster, NodeID: node})
	if o := s.objectToMachine(run, w, known); o != nil {
		refusal := o.about(node)
		return &record.RejectedError{Code: refusal.Code, Data: refusal.Data}
	}
	return nil
}

// objectToWindows refuses a run that would wait for ever, because the windows of a machine's clusters are never open together.
func (s *Starter) objectToWindows(run *record.Run, spec *playbook.Spec, work []policy.MachineWork) *objection {
	checked := map[string]bool{}
	for _, w := range work {
		clusters := []string{run.Cluster}
		for _, key := range w.Affected {
			clusters = append(clusters, key.Cluster)
		}
		id := fmt.Sprint(clusters)
		if checked[id] || !w.Due {
			continue
		}
		checked[id] = true
		sets := []calendar.Windows{spec.Windows}
		for _, cluster := range clusters {
			if rules := s.fleet.Rules.For(cluster).Document; rules != nil && !(cluster == run.Cluster && run.Overrides(record.RuleWindow)) {
				sets = append(sets, rules.Windows)
			}
		}
		if choose.NeverOpenTogether(s.fleet.Wall(), sets...) {
			return shared("give them a common window", "the windows of the clusters on machine %s are never open together", w.Node.HostName())
		}
	}
	return nil
}

// checkRights fails unless whoever asks for a run could start it in the other clusters too. For a node, those clusters must allow its holds.
func (s *Starter) checkRights(ctx context.Context, d *Draft) error {
	run := &d.Commit.Run
	if run.Hold == nil || !run.Hold.ByNode {
		return s.MayIn(ctx, d.req.starter(), access.Start, run)
	}
	for _, cluster := range run.AlsoIn {
		if rules := s.fleet.Rules.For(cluster).Document; rules == nil || !rules.NodesMayHold {
			return &record.RejectedError{Code: record.CodeHoldNotAllowed, Data: record.Document{"cluster": cluster, "node": run.Hold.Node}}
		}
	}
	return nil
}

// MayIn fails unless a caller has a permission for a run's playbook in each other cluster in which the run may hold nodes.
func (s *Starter) MayIn(ctx context.Context, caller record.Caller, permission access.Permission, run *record.Run) error {
	if len(run.AlsoIn) == 0 {
		return nil
	}
	bindings, err := s.AllBindings(ctx)
	var lacking []any
	for _, cluster := range run.AlsoIn {
		if !access.Can(caller, bindings, permission, access.Target{Cluster: cluster, Playbook: run.Playbook.Name}) {
			lacking = append(lacking, cluster)
		}
	}
	if err != nil || lacking == nil {
		return err
	}
	return &record.RejectedError{Code: record.CodeNoRight, Data: record.Document{"caller": caller.Actor(), "cluster": lacking[0], "clusters": lacking,
		"playbook": run.Playbook.Name, "beside": run.Cluster, "permission": string(permission), "scheduled": caller.Kind == record.CallerSchedule}}
}

// AllBindings returns the stored bindings, and those from the config file.
func (s *Starter) AllBindings(ctx context.Context) ([]record.Binding, error) {
	stored, err := store.Bindings(ctx, s.store)
	return append(stored, s.fleet.Bindings...), err
}

// addRebooted adds the nodes that earlier runs of the same campaign have held through a reboot, if the run does nothing else.
func (s *Starter) addRebooted(ctx context.Context, d *Draft, skipped map[string]*record.Error) error {
	run := &d.Commit.Run
	if run.Parent == nil || !choose.OnlyReboots(d.Spec) {
		return nil
	}
	holds, _, err := s.store.Runs(ctx, store.RunFilter{Cluster: run.Cluster, Playbook: record.HoldPlaybook, Since: d.req.CampaignSince}, store.Page{})
	for i := range holds {
		if h := holds[i].Hold; h.RebootedIn(run.Parent.RunID, run.Playbook.Name) && h.Link.Cluster != run.Cluster {
			skipped[h.Node] = choose.AboutNeighbour(record.CauseRebootedWith, record.NodeKey{Cluster: h.Link.Cluster, Node: h.Link.Node})
		}
	}
	return err
}

// skip marks pending nodes of a new run as skipped.
func skip(create *record.Commit, causes map[string]*record.Error) {
	run := &create.Run
	for i := range create.Nodes {
		if n, cause := &create.Nodes[i], causes[create.Nodes[i].Node]; cause != nil && n.State == record.NodePending {
			n.State, n.History = record.NodeSkipped, []record.NodeChange{{State: record.NodeSkipped, TS: run.CreatedTS, Cause: cause}}
			run.Counts[record.NodePending]--
			run.Counts[record.NodeSkipped]++
		}
	}
	maps.DeleteFunc(run.Counts, func(_ record.NodeState, count int) bool { return count == 0 })
}

// machineWarnings says what the neighbours' clients and the control plane will notice.
func (s *Starter) machineWarnings(ctx context.Context, work []policy.MachineWork, known map[record.NodeKey]*record.Node) (warnings []record.Error) {
	said := map[string]bool{}
	warn := func(w policy.MachineWork, topic string, o objection) {
		if !said[topic] && len(warnings) < MaxListed {
			said[topic], warnings = true, append(warnings, o.about(w.Node.NodeID))
		}
	}
	for _, w := range work {
		for _, key := range w.Affected {
			other := known[key]
			if other == nil && !said[record.ControlPlane] {
				if risk := s.fleet.CheckControlPlane(ctx).Risk(); risk != "" {
					warn(w, record.ControlPlane, objection{code: record.CodeRisk, cause: risk})
				}
				said[record.ControlPlane] = true
			}
			for _, c := range cmp.Or(other, &record.Node{}).Upkeep.AllCaveats() {
				if c.Code == record.CodeDowntime || c.Code == record.CodeBadBoot && choose.RebootsMachine(w.Step, w.Node) {
					why := c.AsReason()
					lead := map[bool]string{true: "clients will notice the stop of", false: "for"}[c.Code == record.CodeDowntime]
					warn(w, key.Cluster+why.Cause, objection{record.CodeRisk, lead + " its neighbour, " + nameOf(key) + ": " + why.Cause, why.Advice})
				}
			}
		}
	}
	return warnings
}

// CheckControlPlane returns the redundancy of the control plane, or nil if it is unknown.
func (f *Fleet) CheckControlPlane(ctx context.Context) *record.Redundancy {
	if f.Redundancy == nil {
		return nil
	}
	return f.Redundancy(ctx)
}
