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

// HealthVerdict is one look at the members of a batch that have passed all steps.
type HealthVerdict struct {
	// Wait is the wait of the group while the check goes on. It is nil once the check is over: Failures then says who has failed.
	Wait *record.Wait
	// Relapse is true if the check held for all members at the last look, and does not now.
	Relapse bool

	seen    *Facts
	unwell  map[*ledger.Node]*unmet
	settled bool
}

// Healthy reports whether the check held for a node at this look.
func (h *HealthVerdict) Healthy(n *ledger.Node) bool { return h.unwell[n] == nil }

// Health checks the members of a group's batch. The check is over when all have been healthy together for settle, or at its timeout.
func Health(v *View, g *ledger.Group, members []*ledger.Node, seen *Facts) *HealthVerdict {
	h := &HealthVerdict{seen: seen, unwell: map[*ledger.Node]*unmet{}}
	seen.steps = playbook.Steps{}
	reasons, settled := map[*ledger.Node]*unmet{}, true
	for _, n := range members {
		if why := unhealthy(v, n, seen); why != nil {
			h.unwell[n], reasons[n] = why, why
		} else if cause := notRestarted(v.Records, g, n, seen); cause != nil {
			reasons[n] = &unmet{cause: cause}
		}
		settled = settled && reasons[n] == nil && HealthyFor(v.Records, n) >= watchTime(v.Records, n)
	}
	wait := *v.GroupRecord(g).Waiting
	h.settled = settled
	if !settled && !v.Due(wait.Until) && !seen.steps.Spent() { // a check that takes too many steps would do so again
		h.Relapse = len(h.unwell) > 0 && wait.Data["unhealthy"] == int64(0)
		wait.Data = gateData(v, members, reasons, seen)
		h.Wait = &wait
	}
	return h
}

// Late reports whether the check is over only because its first look came late: all members are healthy, and have had no time to settle.
func (h *HealthVerdict) Late() bool { return h.Wait == nil && len(h.unwell) == 0 && !h.settled }

// Failures yields each member of a check that is over with its error, or with nil if it passes.
func (h *HealthVerdict) Failures(v *View, members []*ledger.Node) iter.Seq2[*ledger.Node, *record.Error] {
	return func(yield func(*ledger.Node, *record.Error) bool) {
		health, steps := v.StageSpec().Health, new(maxExplainSteps)
		for _, n := range members {
			err := h.unwell[n].explain(v, n, h.seen, steps)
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

// HealthyFor returns how long the check has held for a member of a batch without a break.
func HealthyFor(r *ledger.Records, n *ledger.Node) time.Duration {
	if since := n.LastEntry().HealthyTS; since != nil {
		return r.Now.Sub(*since)
	}
	return 0
}

// Unhealthy returns why the stage's health check does not hold for a member of a batch, or nil.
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
	case defaultCheck(v.Records):
		was := n.LastEntry().WasHealthy
		if excused := !v.SafeDefaults() && was != nil && !*was; excused || fact.Status == record.StatusHealthy {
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

// defaultCheck reports whether the stage checks health by status alone.
func defaultCheck(r *ledger.Records) bool {
	return r.StageSpec().Health != nil && r.StageSpec().Health.Check == nil
}

// WasHealthy returns what the default check remembers of a node that enters a batch, or nil for other checks.
func WasHealthy(r *ledger.Records, n *ledger.Node) *bool {
	if !defaultCheck(r) {
		return nil
	}
	if forward := n.ForwardEntry(r.StageSpec().Name); r.Pass.Kind == record.PassRollback && forward != nil && forward.WasHealthy != nil {
		return forward.WasHealthy // what is rolled back may have made it sick
	}
	return new(n.Fact.Status == record.StatusHealthy)
}

// gateData names a few unhealthy nodes with their reasons, and a shared reason once. If all are healthy, it says how long they have to stay so.
func gateData(v *View, members []*ledger.Node, reasons map[*ledger.Node]*unmet, seen *Facts) record.Document {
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
	data := record.Document{"nodes": int64(len(members)), "unhealthy": int64(len(reasons))}
	if len(named) > 0 {
		data["named"] = named
		if down := passedAndDown(v.Records); len(down) > 0 {
			data["also_down"] = down
		}
		return data
	}
	var settle time.Duration
	for _, n := range members {
		settle = max(settle, watchTime(v.Records, n))
	}
	data["settle"] = settle.String()
	return data
}

// passedAndDown names a few nodes that have passed and are down now. UNHEALTHY does not count: replicas are so while their primary restarts.
func passedAndDown(r *ledger.Records) (named []any) {
	for _, n := range r.Lost() {
		if isDown(n) && len(named) < MaxNamed {
			named = append(named, WithStatus(map[string]any{"node": n.ID()}, currentStatus(n)))
		}
	}
	return named
}

// fewNodes is the size of the largest cluster whose agents are all asked before Lasting and the default limit decide. In larger ones the node
// keys decide, whose statuses are as old as the interval of the probes.
const fewNodes = 100

// NotLooked is View.LookedAfter before the first look at all agents, and once the run has stood still after the last.
const NotLooked = -1

// NeedsLook reports whether all agents have to be asked before Lasting decides.
func NeedsLook(v *View) bool {
	return lookDue(v) && v.SafeDefaults() && mayHold(v.Records) && slices.ContainsFunc(v.Nodes, func(n *ledger.Node) bool { return n.PassedWell() != nil })
}

// limitNeedsLook reports whether all agents have to be asked before the default limit and the copies of shards admit a batch.
// A guard or a max_unavailable asks them anyway.
func limitNeedsLook(v *View) bool { return lookDue(v) && protects(v.Records) && !AsksAll(v) }

func lookDue(v *View) bool {
	return !v.Simulated && len(v.Nodes) <= fewNodes && v.LookedAfter != v.BatchesOpened()
}

// LastingVerdict says whether the nodes that have passed are still well.
type LastingVerdict struct {
	Outcome    Outcome
	Recovering []*ledger.Node // they are not HEALTHY, and still have time
	Failure    Failure        // with Fail
}

// Lasting decides, before a batch opens and before the run ends, whether every node that passed HEALTHY still is. One that is not, or has
// started again, has the timeout of its health check to recover and settle. Then it is asked once more, and fails.
func Lasting(r *ledger.Records) LastingVerdict {
	lost := r.Lost()
	if len(lost) == 0 || !mayHold(r) {
		return LastingVerdict{Outcome: Open}
	}
	for i, n := range lost {
		if end := RecoveryEnd(r, n); r.Due(end) && !n.AskedTS.Before(*end) {
			stage := r.SpecOf(n.PassedWell().Name)
			data := lostData(n, record.Document{"stage": stage.Name, "timeout": stage.Health.Timeout.String()})
			return LastingVerdict{Fail, lost[:i], Failure{n, &record.Error{Code: record.CodeHealthLost, Data: data}}}
		}
	}
	return LastingVerdict{Outcome: Wait, Recovering: lost}
}

// lostData adds to new data why a node is not Steady.
func lostData(n *ledger.Node, data map[string]any) map[string]any {
	if n.Restarted() {
		data["restarted"] = true
	}
	return WithStatus(data, currentStatus(n))
}

// RecoveryEnd returns when a node has to be HEALTHY again, or nil if the run does not wait for that.
func RecoveryEnd(r *ledger.Records, n *ledger.Node) *time.Time {
	if n.LostTS == nil || !r.IsLost(n) {
		return nil
	}
	return new(n.LostTS.Add(r.SpecOf(n.PassedWell().Name).Health.Timeout))
}
