package choose

import (
	"errors"
	"iter"
	"slices"
	"time"

	"github.com/replicante-io/playbooks/controller/policy/ledger"
	"github.com/replicante-io/playbooks/playbook"
	"github.com/replicante-io/playbooks/record"
)

// HealthVerdict is the result of one poll of the health check. It covers the nodes of a batch that have passed all steps.
type HealthVerdict struct {
	// Wait describes what the group waits for while the check continues. It is nil once the check is over, and Failures then lists the
	// results.
	Wait *record.Wait
	// Relapse is true if all nodes were healthy at the previous poll, and some are not now.
	Relapse bool

	seen      *Facts
	unhealthy map[*ledger.Node]*unmet
	settled   bool
}

// Healthy reports whether a node was healthy in this poll.
func (h *HealthVerdict) Healthy(n *ledger.Node) bool { return h.unhealthy[n] == nil }

// Health checks the nodes of a group's batch. The check ends when all nodes have stayed healthy for the settle time, or when it times out.
func Health(v *View, g *ledger.Group, members []*ledger.Node, seen *Facts) *HealthVerdict {
	h := &HealthVerdict{seen: seen, unhealthy: map[*ledger.Node]*unmet{}}
	seen.steps = playbook.Steps{}
	reasons, settled := map[*ledger.Node]*unmet{}, true
	for _, n := range members {
		if why := unhealthy(v, n, seen); why != nil {
			h.unhealthy[n], reasons[n] = why, why
		} else if cause := notRestarted(v.Records, g, n, seen); cause != nil {
			reasons[n] = &unmet{cause: cause}
		}
		settled = settled && reasons[n] == nil && HealthyFor(v.Records, n) >= watchTime(v.Records, n)
	}
	wait := *v.GroupRecord(g).Waiting
	h.settled = settled
	if !settled && !v.Due(wait.Until) && !seen.steps.Spent() { // an expression over its cost limit would fail again
		h.Relapse = len(h.unhealthy) > 0 && wait.OnlySettles()
		wait.Data = healthCheckData(v, members, reasons, seen)
		h.Wait = &wait
	}
	return h
}

// Late reports whether the check timed out although all nodes are healthy. This can happen if the first poll was so late that the
// nodes had no time to settle.
func (h *HealthVerdict) Late() bool { return h.Wait == nil && len(h.unhealthy) == 0 && !h.settled }

// Failures yields each node of a finished check with its error. The error is nil if the node passes.
func (h *HealthVerdict) Failures(v *View, members []*ledger.Node) iter.Seq2[*ledger.Node, *record.Error] {
	return func(yield func(*ledger.Node, *record.Error) bool) {
		health, steps := v.StageSpec().Health, new(maxExplainSteps)
		for _, n := range members {
			err := h.unhealthy[n].explain(v, n, h.seen, steps)
			switch settle := leastWatchTime(v.Records, n); {
			case err != nil && !h.seen.steps.Spent():
				err = &record.Error{Code: record.CodeHealthTimeout, Data: record.Document{"timeout": health.Timeout.String(), "why": ledger.ErrorData(err)}}
			case err == nil && HealthyFor(v.Records, n) < settle:
				err = &record.Error{Code: record.CodeHealthTimeout, Data: record.Document{"timeout": health.Timeout.String(), "settle": settle.String()}}
				if n.Relapses > 0 {
					err.Data["relapses"] = int64(n.Relapses)
				}
			}
			if !yield(n, err) {
				return
			}
		}
	}
}

// HealthyFor returns how long a node in a batch has been continuously healthy.
func HealthyFor(r *ledger.Records, n *ledger.Node) time.Duration {
	if since := n.LastEntry().HealthyTS; since != nil {
		return r.Now.Sub(*since)
	}
	return 0
}

// Unhealthy returns why a node in a batch fails the stage's health check, or nil.
func Unhealthy(v *View, n *ledger.Node, seen *Facts) *record.Error {
	return unhealthy(v, n, seen).explain(v, n, seen, new(maxExplainSteps))
}

func unhealthy(v *View, n *ledger.Node, seen *Facts) *unmet {
	fact := seen.Node(n.ID())
	switch {
	case fact == nil:
		return &unmet{cause: &record.Error{Code: record.CauseNoAnswer}}
	case v.Simulated:
		return nil
	case defaultCheck(v.Records) && v.leftMajority(n) != nil:
		return &unmet{cause: &record.Error{Code: record.CauseSplit, Data: v.leftMajority(n).Data()}}
	case defaultCheck(v.Records):
		excused := hasOnlyClusterFault(fact) && v.Run.Overrides(record.RuleClusterFault)
		if excused || fact.Status == record.StatusHealthy {
			return nil
		}
		return &unmet{cause: StatusCause(fact)}
	}
	u := evaluate(v, v.StageSpec().Health.Check, n, seen)
	if u != nil && errors.Is(u.err, playbook.ErrAbsent) && u.part.MentionsNode() && fact.Status == record.StatusUnreachable {
		return &unmet{cause: StatusCause(fact)}
	}
	return u
}

func hasOnlyClusterFault(fact *record.Node) bool {
	return fact != nil && fact.Status == record.StatusUnhealthy && fact.Upkeep != nil && fact.Upkeep.ClusterFault
}

// blockedByClusterFault reports whether only a fault of the whole cluster keeps the nodes from passing. The nodes must have been unhealthy
// before their batch. Otherwise the steps may have caused the fault, and going on would spread it.
func blockedByClusterFault(v *View, reasons map[*ledger.Node]*unmet, seen *Facts) bool {
	for n := range reasons {
		if was := n.LastEntry().WasHealthy; was == nil || *was || !hasOnlyClusterFault(seen.Node(n.ID())) {
			return false
		}
	}
	return defaultCheck(v.Records) && !v.Run.Overrides(record.RuleClusterFault)
}

// defaultCheck reports whether the stage checks health by status alone.
func defaultCheck(r *ledger.Records) bool {
	return r.StageSpec().Health != nil && r.StageSpec().Health.Check == nil
}

// WasHealthy returns whether a node is HEALTHY as it enters a batch. It returns nil unless the stage uses the default health check.
func WasHealthy(r *ledger.Records, n *ledger.Node) *bool {
	if !defaultCheck(r) {
		return nil
	}
	if forward := n.ForwardEntry(r.StageSpec().Name); r.Pass.Kind == record.PassRollback && forward != nil && forward.WasHealthy != nil {
		return forward.WasHealthy // the work being rolled back may have made the node unhealthy
	}
	return new(n.Fact.Status == record.StatusHealthy)
}

// healthCheckData describes a running health check. It names a few unhealthy nodes with their reasons, and lists a shared reason only once.
// If all nodes are healthy, it gives the settle time instead.
func healthCheckData(v *View, members []*ledger.Node, reasons map[*ledger.Node]*unmet, seen *Facts) record.Document {
	steps, named, shared := new(maxExplainSteps), []any{}, map[*record.Error]map[string]any{}
	for _, n := range members {
		u := reasons[n]
		if u == nil || len(named) >= MaxNamed && !u.ofCluster() {
			continue
		}
		why := u.explain(v, n, seen, steps)
		if item := shared[why]; item != nil {
			item["nodes"] = item["nodes"].(int64) + 1
			continue
		}
		item := map[string]any{"error": ledger.ErrorData(why)}
		if u.ofCluster() {
			item["nodes"], shared[why] = int64(1), item
		} else {
			item["node"] = n.ID()
		}
		if len(named) < MaxNamed {
			named = append(named, item)
		}
	}
	data := record.WaitData(record.Document{"nodes": int64(len(members))}, record.KeyUnhealthy.Is(int64(len(reasons))))
	if len(named) > 0 {
		record.KeyNamed.Set(data, named)
		if blockedByClusterFault(v, reasons, seen) {
			record.KeyClusterFault.Set(data, true)
		}
		if down := passedAndDown(v.Records); len(down) > 0 {
			data["also_down"] = down
		}
		return data
	}
	return withSettle(data, v.Records, members)
}

// withSettle records in data how long a batch has to stay healthy, and why that is longer than an operator may expect.
func withSettle(data record.Document, r *ledger.Records, members []*ledger.Node) record.Document {
	var settle, asked, next time.Duration
	for _, n := range members {
		settle, asked = max(settle, watchTime(r, n)), max(asked, Settle(r, n))
		next = max(next, r.StageSpec().Health.SettleAt(n.LastEntry().Rung+1))
	}
	data["settle"] = settle.String()
	switch {
	case settle > asked:
		data["settle"] = settle.Round(time.Second / 10).String()
		delay := time.Duration(r.Stage().DelayMS) * time.Millisecond
		data["asked_settle"], data["delay"] = asked.String(), max(delay.Round(time.Second), time.Second).String()
	case settle > next:
		data["next_settle"] = next.String()
	}
	return data
}

// passedAndDown names a few nodes that passed their stage earlier and are down now. It omits UNHEALTHY nodes, because replicas are
// UNHEALTHY while their primary restarts.
func passedAndDown(r *ledger.Records) (named []any) {
	for _, n := range r.Lost() {
		if isDown(n) && len(named) < MaxNamed {
			named = append(named, WithStatus(map[string]any{"node": n.ID()}, currentStatus(n)))
		}
	}
	return named
}

// fewNodes is a cluster size. Up to this size, the run polls all agents before it calls Lasting or applies the default limit. In
// larger clusters the run uses the statuses in the nodes' etcd keys, which can be one probe interval old.
const fewNodes = 100

// NotChecked is the value of View.LookedAfter if the run has not polled all agents yet, or if the last poll is stale.
const NotChecked = -1

// NeedsStatusCheck reports whether the run has to poll all agents before it calls Lasting.
func NeedsStatusCheck(v *View) bool {
	return statusCheckDue(v) && mayBlock(v.Records) && slices.ContainsFunc(v.Nodes, func(n *ledger.Node) bool { return n.PassedHealthy() != nil })
}

// limitNeedsStatusCheck reports whether the run has to poll all agents before it applies the default limit and the copies rule.
// A stage with a guard or a max_unavailable polls them anyway.
func limitNeedsStatusCheck(v *View) bool {
	return statusCheckDue(v) && defaultLimitApplies(v.Records) && !AsksAll(v)
}

func statusCheckDue(v *View) bool {
	return !v.Simulated && len(v.Nodes) <= fewNodes && v.LookedAfter != v.BatchesOpened()
}

// LastingVerdict says whether the nodes that have passed are still healthy.
type LastingVerdict struct {
	Outcome    Outcome
	Recovering []*ledger.Node // nodes that are not HEALTHY, but still have time to recover
	Failure    Failure        // set if Outcome is Fail
}

// Lasting checks that every node which passed its stage as HEALTHY is still HEALTHY. It runs before each batch, and before the run ends.
// A node that is unhealthy or has restarted gets its health timeout to recover and settle. After that timeout and one last status
// check, the node fails.
func Lasting(r *ledger.Records) LastingVerdict {
	lost := r.Lost()
	if len(lost) == 0 || !mayBlock(r) {
		return LastingVerdict{Outcome: Open}
	}
	for i, n := range lost {
		if end := RecoveryEnd(r, n); r.Due(end) && !n.AskedTS.Before(*end) {
			stage := r.SpecOf(n.PassedHealthy().Name)
			data := lostData(n, record.Document{"stage": stage.Name, "timeout": stage.Health.Timeout.String()})
			return LastingVerdict{Fail, lost[:i], Failure{n, &record.Error{Code: record.CodeHealthLost, Data: data}}}
		}
	}
	return LastingVerdict{Outcome: Wait, Recovering: lost}
}

// lostData records in data why a node is not Steady(). It modifies data in place.
func lostData(n *ledger.Node, data map[string]any) map[string]any {
	if n.Restarted() {
		data["restarted"] = true
	}
	if currentStatus(n).RestartCures() {
		data["restart_cures"] = true
	}
	return WithStatus(data, currentStatus(n))
}

// RecoveryEnd returns the deadline for a node to be HEALTHY again, or nil if the run is not waiting for its recovery.
func RecoveryEnd(r *ledger.Records, n *ledger.Node) *time.Time {
	if n.LostTS == nil || !r.IsLost(n) {
		return nil
	}
	return new(n.LostTS.Add(r.SpecOf(n.PassedHealthy().Name).Health.Timeout))
}
