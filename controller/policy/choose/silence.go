package choose

import (
	"cmp"
	"fmt"
	"time"

	"github.com/replicante-io/playbooks/controller/policy/ledger"
	"github.com/replicante-io/playbooks/playbook"
	"github.com/replicante-io/playbooks/record"
)

// A missing response does not show that a problem has ended. While an agent does not answer, the risks in its last report, such as a
// running backup, still count. The rest of that report is treated as unknown.

// errNeedUnknown is the error of a condition that depends on what a node with a silent agent needs.
var errNeedUnknown = fmt.Errorf("%w: only the node's agent can tell whether a restart or a reboot is needed", playbook.ErrAbsent)

// NeedUnknown returns an error that wraps playbook.ErrAbsent if the result of a condition depends on a need that the node's silent
// agent cannot report. Even a condition that tests the need with has() has to wait. Otherwise a restart of the agent would decide
// whether the server restarts.
func NeedUnknown(v *View, condition *playbook.Expr, n *ledger.Node, seen *Facts) error {
	fact := cmp.Or(seen.Node(n.ID()), &n.Fact)
	if condition == nil || fact.Status != record.StatusUnreachable || fact.Upkeep == nil || v.HoldOn(n) != nil { // a held node may be silent for hours
		return nil
	}
	assuming := func(needed bool) bool {
		vars, node := v.Vars(n, seen), v.NodeVar(n.ID(), fact)
		for _, need := range needs {
			node["needs_"+string(need)] = needed || fact.Upkeep.Needs(need) != ""
		}
		vars["node"] = node
		matches, _ := v.steps.Bool(condition, vars) // the caller evaluates the condition too, and reports the error
		return matches
	}
	if assuming(true) != assuming(false) {
		return errNeedUnknown
	}
	return nil
}

// StopsUnheard reports whether a node's step would take it out of service, although its agent has not answered the last status check.
// Once the agent is back, it would start that step regardless of the node's state.
func StopsUnheard(v *View, n *ledger.Node) bool {
	return n.Fact.Status == record.StatusUnreachable && !n.Fact.Disabled && AtStop(v, n) && !v.Step(n).IsWait() && !NeedsNoAgent(v.Records, n)
}

// GivenUp reports whether a person has disabled or forgotten a node whose agent is gone, before the node's first action in its batch.
// Any other disabled node finishes its batch.
func GivenUp(v *View, n *ledger.Node) bool {
	return n.Fact.Disabled && n.GoneTS != nil && !Changed(n) && !TraitsOf(v.Records).ExternalWork
}

// WithSilence marks data as the last report of a node, if the node's agent is silent or cannot query its server. It returns data.
func WithSilence(data record.Document, fact *record.Node) record.Document {
	if fact.Status == record.StatusUnreachable || fact.Status == record.StatusUnknown {
		data["silent"] = fact.NodeID
	}
	if fact.Status == record.StatusUnreachable {
		data["cluster"] = fact.ClusterID
		if fact.GoneTS != nil {
			data["silent_ts"] = fact.GoneTS.Format(time.RFC3339)
		}
	}
	return data
}
