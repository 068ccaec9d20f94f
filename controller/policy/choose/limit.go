package choose

import (
	"cmp"
	"slices"
	"time"

	"github.com/replicante-io/playbooks/controller/policy/ledger"
	"github.com/replicante-io/playbooks/controller/reservation"
	"github.com/replicante-io/playbooks/playbook"
	"github.com/replicante-io/playbooks/record"
)

// Three rules limit how many nodes are out of service:
//   - An explicit max_unavailable, from the stage or the cluster document. The cluster checks it on fresh facts when it locks nodes.
//   - The default limit, which admission.go checks.
//   - The minimum of copies for each shard, which admission.go also checks.

// defaultWaitTimeout is how long a batch waits for a limit if its stage has no guard.
const defaultWaitTimeout = time.Hour

// Reservation returns the lock request for the nodes of a group's next batch.
func Reservation(v *View, g *ledger.Group, nodes []*ledger.Node, seen *Facts) reservation.Request {
	request := reservation.Request{Nodes: ledger.IDs(nodes), Limit: explicitLimit(v, seen)}
	request.Turn = turnFor(v, nodes[0])
	request.Idle = !TakesOut(v.StageSpec()) && !slices.ContainsFunc(nodes, func(n *ledger.Node) bool { return stopsAfterOutcome(v, n) })
	request.Yields = mayBlock(v.Records) && !request.Idle
	// If stages run together, each of them sets Unbroken, because the first stage may have ended without requesting any lock.
	// A rollback does not set it: see SkipsMaintenance.
	request.Unbroken = mayBlock(v.Records) && v.Spec.Maintenance != nil || v.Together() != nil
	if admissionApplies(v) || holdRuleApplies(v) {
		request.Admit = func(ids []string, locked map[string]reservation.Holder) int {
			fit, _ := admitted(v, g, v.Named(ids), locked)
			return fit
		}
	}
	return request
}

// MaxUnavailable returns the max_unavailable of a stage for the given cluster size, or 0 if the stage has none.
func MaxUnavailable(stage *playbook.Stage, nodes int) int {
	if stage.MaxUnavailable == nil {
		return 0
	}
	return max(1, stage.MaxUnavailable.Of(nodes))
}

// limited reports whether the stage or the cluster has a max_unavailable for the next batch.
func limited(v *View) bool { return v.StageSpec().MaxUnavailable != nil || v.clusterLimit(1) > 0 }

func explicitLimit(v *View, seen *Facts) *reservation.Limit {
	if !limited(v) || seen == nil {
		return nil
	}
	most, _ := v.lowestMaxUnavailable(len(seen.Nodes))
	return &reservation.Limit{Most: most, Known: seen.Nodes}
}

// FillsLimit reports whether the run's own open batches use up max_unavailable. If so, the run requests no facts for a new batch.
func FillsLimit(v *View) bool {
	most, _ := v.lowestMaxUnavailable(len(v.Nodes))
	if most == 0 {
		return false
	}
	open := 0
	for _, g := range v.Groups {
		open += g.Working + g.Passed + len(g.Chosen)
	}
	return open >= most
}

// TakesOut reports whether the nodes in a stage's batches count as out of service. They do if the stage has a health check and does
// more than sleep.
func TakesOut(stage *playbook.Stage) bool { return stage.Health != nil && !stage.OnlySleeps() }

// Disrupts reports whether the current stage takes nodes out of service. A rollback and a cleanup never count.
func Disrupts(r *ledger.Records) bool {
	return r.StageSpec().Health != nil && !r.Pass.AfterOutcome()
}

// mayBlock reports whether the rules that protect the cluster may block the current stage. They never block a rollback, a cleanup, or a
// stage that runs together with the previous stage.
func mayBlock(r *ledger.Records) bool {
	return !r.Pass.AfterOutcome() && !r.LaterTogether() && !TraitsOf(r).IgnoresAllRules
}

// defaultLimitApplies reports whether the default limit and the copies rule apply to the current stage.
func defaultLimitApplies(r *ledger.Records) bool {
	return Disrupts(r) && TakesOut(r.StageSpec()) && mayBlock(r) && !r.Run.OverrideLimit
}

// admissionApplies reports whether any of the admission rules applies to the current stage.
func admissionApplies(v *View) bool {
	return defaultLimitApplies(v.Records) || v.failoverRuleApplies() || v.splitRuleApplies() || v.outageRuleApplies() || holdRuleApplies(v) && len(v.Holds) > 0
}

// DefaultLimit returns how many nodes of a group may be down: the stage's largest batch plus its allowed failures. It is 0 if there is no such limit.
func DefaultLimit(stage *playbook.Stage, b ledger.Budget) int {
	if !TakesOut(stage) || stage.MaxUnavailable != nil || stage.OnFailure == playbook.FailureContinue {
		return 0
	}
	largest := 1
	for _, size := range stage.Batch {
		largest = max(largest, size.Of(b.Total))
	}
	return largest + max(b.Allowed, b.Accepted)
}

// Spare returns as many nodes from the start of the list as the cluster can spare, in addition to the locked nodes. If it can spare
// no node, Spare returns a wait for the group. The wait has no deadline if only open batches are in the way, because batches end by
// themselves.
func Spare(v *View, g *ledger.Group, nodes []*ledger.Node, locked map[string]reservation.Holder) ([]*ledger.Node, *record.Wait) {
	fit, why := admitted(v, g, nodes, locked)
	if fit > 0 || why == nil {
		return nodes[:fit], nil
	}
	wait := why.wait(v, g, locked)
	if alone, _ := admitted(v, g, nodes[:1], nil); alone == 0 {
		timeout, onTimeout := WaitTimeout(v.Records)
		wait.Until = v.After(timeout)
		record.KeyOnTimeout.Set(wait.Data, string(onTimeout))
		if old := LimitWait(v.Records, g); old != nil && old.Until != nil {
			wait.Until = old.Until
		}
	}
	return nil, forOtherWork(v, wait)
}

// SparedBesideOwn reports whether the cluster can spare the first node, counting only the locks of this run.
func SparedBesideOwn(v *View, g *ledger.Group, nodes []*ledger.Node) bool {
	_, wait := Spare(v, g, nodes, v.ownLocks())
	return wait == nil
}

// wait converts a shortage to a group's wait record, without a deadline.
func (why *shortage) wait(v *View, g *ledger.Group, locked map[string]reservation.Holder) record.Wait {
	wait := newLimitWait(v.Records, g)
	wait.Node = why.node.ID()
	switch {
	case why.rule == record.RuleFailover:
		wait.Data, wait.Node = failoverData(why), why.primary.ID()
	case why.rule == record.RuleSplit:
		wait.Data, wait.Node = splitData(v.Records, why.split), why.split.Stray()
	case why.outage != nil:
		wait.Data = outageData(why.outage)
	case why.rule == record.RuleCopies:
		wait.Data = copiesData(v, why.shard, withHeld(v, locked))
	default:
		wait.Data = limitData(v, g, why, locked)
	}
	if why.held != nil {
		wait.Node = why.held.ID()
	} else if named := wait.NamedNodes(); len(named) > 0 {
		wait.Node = named[0]
	}
	record.KeyNext.Set(wait.Data, why.node.ID())
	return wait
}

// newLimitWait returns a wait for a limit, without data. If the group already waits for a limit, the start time is kept.
func newLimitWait(r *ledger.Records, g *ledger.Group) record.Wait {
	wait := record.Wait{For: record.WaitNode, Since: r.Now, Stage: r.StageSpec().Name}
	if old := LimitWait(r, g); old != nil {
		wait.Since = old.Since
	}
	return wait
}

// OverLimit returns the wait of a group whose lock request exceeded max_unavailable. The wait has a deadline only if an unlocked node is down.
func OverLimit(v *View, g *ledger.Group, limit *reservation.Limit, out []reservation.Out) *record.Wait {
	named := []any{}
	for _, o := range out[:min(len(out), MaxNamed)] {
		item := map[string]any{"node": o.Node}
		if o.Status != "" && o.Status != record.StatusHealthy {
			item["status"] = string(o.Status)
		}
		if fact := limit.Known[o.Node]; fact != nil && fact.RestartCures() {
			item["restart_cures"] = true
		}
		if o.Holder.RunID != "" {
			withHolder(item, o.Holder)["unsettled"] = o.Holder.Unsettled
		}
		named = append(named, item)
	}
	wait := newLimitWait(v.Records, g)
	wait.Data = record.WaitData(record.Document{"max_unavailable": int64(limit.Most), "nodes": int64(len(limit.Known)), "out": int64(len(out))},
		record.KeyCause.Is(record.CauseMaxUnavailable), record.KeyNamed.Is(named))
	if _, ofCluster := v.lowestMaxUnavailable(len(limit.Known)); ofCluster {
		record.KeyClusterRule.Set(wait.Data, true)
	}
	if down := slices.IndexFunc(out, func(o reservation.Out) bool { return o.Holder.RunID == "" }); down >= 0 {
		timeout, onTimeout := WaitTimeout(v.Records)
		wait.Node, wait.Until = out[down].Node, new(wait.Since.Add(timeout))
		record.KeyOnTimeout.Set(wait.Data, string(onTimeout))
	}
	return &wait
}

// LimitWait returns a group's wait for the cluster to spare a node, or nil.
func LimitWait(r *ledger.Records, g *ledger.Group) *record.Wait {
	w := r.GroupRecord(g).Waiting
	if w != nil && w.For == record.WaitNode && w.Cause() != record.CauseKeyGone && w.Cause() != record.CauseLocked {
		return w
	}
	return nil
}

// WaitTimeout returns how long a batch waits for its guard or a limit, and what the run does after that timeout.
func WaitTimeout(r *ledger.Records) (time.Duration, playbook.OnTimeout) {
	if guard := r.StageSpec().Guard; guard != nil {
		return guard.Timeout, guard.OnTimeout
	}
	return defaultWaitTimeout, playbook.TimeoutFail
}

// Overdue returns the error of a stage that has waited too long for its guard or a limit, or nil. The argument guardSeen is false
// until this leader has evaluated the guard itself. Until then, the guard's deadline is extended a little.
func Overdue(r *ledger.Records, guardSeen bool) *record.Error {
	if w := r.StageWait(record.WaitGuard); w != nil && r.Due(Deadline(w, guardSeen)) {
		return guardTimeout(r, w)
	}
	for _, g := range r.Groups {
		if w := r.GroupRecord(g).Waiting; w != nil && w.For == record.WaitGuard && r.Due(w.Until) {
			return guardTimeout(r, w)
		}
		if w := LimitWait(r, g); w != nil && r.Due(w.Until) {
			err := overdue(r, record.CodeLimitTimeout, map[string]any{"code": string(w.Cause()), "data": map[string]any(w.Data)})
			if ByClusterRule(w) {
				record.KeyClusterRule.Set(err.Data, true)
			}
			return err
		}
	}
	return nil
}

// BlockedTooLong returns the error of a node whose stop step has stayed blocked.
func BlockedTooLong(r *ledger.Records, n *ledger.Node) *record.Error {
	w := cmp.Or(r.GroupRecord(r.Group(n.LastEntry().Group)).Waiting, n.LastEntry().Waiting, &record.Wait{For: record.WaitNode})
	if w.For == record.WaitGuard {
		return guardTimeout(r, w)
	}
	return overdue(r, record.CodeLimitTimeout, map[string]any{"code": string(cmp.Or(w.Cause(), record.CauseNoAnswer)), "data": map[string]any(w.Data)})
}

func overdue(r *ledger.Records, code string, why any) *record.Error {
	timeout, onTimeout := WaitTimeout(r)
	return &record.Error{Code: code, Data: record.WaitData(record.Document{"stage": r.StageSpec().Name, "why": why},
		record.KeyTimeout.Is(timeout), record.KeyOnTimeout.Is(string(onTimeout)))}
}
