package choose

import (
	"reflect"
	"slices"

	"github.com/replicante-io/playbooks/controller/policy/ledger"
	"github.com/replicante-io/playbooks/playbook"
	"github.com/replicante-io/playbooks/record"
)

// A cluster document can add windows, a guard and a max_unavailable to the playbook's own. This file decides when these rules apply.

// ByClusterRule reports whether the cluster document caused a wait. The wait may be nil.
func ByClusterRule(w *record.Wait) bool { return w != nil && record.KeyClusterRule.Get(w.Data) }

// Ruled reports whether cluster rules apply to a stage. They do if the stage takes nodes out of service and is not a cleanup.
func Ruled(stage *playbook.Stage) bool { return TakesOut(stage) && !stage.Always }

// ruled reports whether a cluster rule applies to the next batch of the current stage.
func (v *View) ruled(rule record.Rule) bool {
	return !v.Run.Overrides(rule) && mayBlock(v.Records) && v.Stage() != nil && Ruled(v.StageSpec())
}

// Describes reports whether the view already has an equal cluster document. The document may be nil.
func (v *View) Describes(document *playbook.Cluster) bool {
	if document == nil {
		document = &playbook.Cluster{}
	}
	return reflect.DeepEqual(document.Document, v.document.Document) && reflect.DeepEqual(document.Labels, v.document.Labels)
}

// ClusterAsksAll reports whether the cluster has a guard or a limit that applies to the current stage.
func ClusterAsksAll(v *View) bool { return v.clusterGuard() != nil || v.clusterLimit(1) > 0 }

// clusterGuard returns the guard of the cluster if it applies to the current stage, or nil.
func (v *View) clusterGuard() *playbook.Guard {
	if v.document.Guard == nil || !v.ruled(record.RuleGuard) || TraitsOf(v.Records).IgnoresClusterGuard {
		return nil
	}
	return v.document.Guard
}

// guards returns the guards of the next batch. The stage's guard comes first, because no operator can override it.
func (v *View) guards() []*playbook.Guard {
	return slices.DeleteFunc([]*playbook.Guard{v.StageSpec().Guard, v.clusterGuard()}, func(g *playbook.Guard) bool { return g == nil })
}

// Guarded reports whether the stage or the cluster has a guard for the next batch.
func Guarded(v *View) bool { return v.StageSpec().Guard != nil || v.clusterGuard() != nil }

// ClusterLimit returns the max_unavailable of a cluster document for the given cluster size, or 0 if the document has none.
func ClusterLimit(document *playbook.Cluster, nodes int) int {
	if document.MaxUnavailable == nil {
		return 0
	}
	return max(1, document.MaxUnavailable.Of(nodes))
}

// clusterLimit returns the cluster's max_unavailable if it applies to the current stage, and otherwise 0.
func (v *View) clusterLimit(nodes int) int {
	if v.document.MaxUnavailable == nil || !v.ruled(record.RuleLimit) {
		return 0
	}
	return ClusterLimit(v.document, nodes)
}

// lowestMaxUnavailable returns the lower of the stage's and the cluster's max_unavailable, or 0 if neither is set. On a tie, ofCluster is false.
func (v *View) lowestMaxUnavailable(nodes int) (most int, ofCluster bool) {
	own, cluster := MaxUnavailable(v.StageSpec(), nodes), v.clusterLimit(nodes)
	if cluster > 0 && (own == 0 || cluster < own) {
		return cluster, true
	}
	return own, false
}

// GuardLifted reports whether the stage waits for a cluster guard that has since been removed, overridden or given a different timeout.
func GuardLifted(v *View) bool {
	w, guard := v.StageWait(record.WaitGuard), v.clusterGuard()
	return ByClusterRule(w) && (guard == nil || record.KeyTimeout.Get(w.Data) != guard.Timeout || record.KeyOnTimeout.Get(w.Data) != string(guard.OnTimeout))
}

// LimitLifted reports whether a group waits for a limit of the cluster that was removed or overridden.
func LimitLifted(v *View, g *ledger.Group) bool {
	return ByClusterRule(LimitWait(v.Records, g)) && v.clusterLimit(1) == 0
}
