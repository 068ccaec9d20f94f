package record

import "slices"

// Rule is a safety rule that an operator can override. A playbook's own guard, max_unavailable and windows cannot be overridden.
type Rule string

// The rules. docs/reference/overrides.md says when to lift each.
const (
	// Limits how many nodes are down at once. This rule covers both the default limit and `max_unavailable` in the cluster's document.
	// With a limit of 1, `db-2` is not stopped while `db-1` is down.
	RuleLimit         Rule = "limit"
	RuleCopies        Rule = "copies"         // Keeps enough healthy copies of each shard. If a shard needs 2 of its 3 copies and one is down, the other two are not stopped.
	RuleFailover      Rule = "failover"       // Waits for a failover if a primary is down. If the primary `db-1` crashes during a run, the run stops no live replica until there is a new primary, and starts `db-1` only if no other copy can lose writes by it.
	RuleUnsafeToStop  Rule = "unsafe_to_stop" // Waits while a node's driver or probe reports that the node is not safe to stop, for example while its only replica lags.
	RuleGuard         Rule = "guard"          // Waits until the `guard` in the cluster's document is true, for example until replication lag is low.
	RuleWindow        Rule = "window"         // Opens batches only during the `windows` in the cluster's document, for example only at night.
	RuleDataLoss      Rule = "data_loss"      // Refuses to stop a node that would lose data, such as a standalone Redis server that has persistence switched off.
	RuleSharedMachine Rule = "shared_machine" // Refuses to upgrade, patch or reboot a machine that hosts another node or instance, such as a second PostgreSQL server.
	// Refuses to stop a server that [would not restart correctly](config-checks.md), for example because its config file has a
	// typo.
	RuleBadStart  Rule = "bad_start"
	RuleOtherWork Rule = "other_work" // Waits while a hand-over or a stop would break [other work](other-work.md), such as a backup or a resharding.
	RuleLostSlot  Rule = "lost_slot"  // Refuses a hand-over that would leave a logical replication slot behind, such as a slot that only Patroni's leader has.
	// Waits for a restarted node that is `UNHEALTHY` only because of a fault of its whole cluster, such as
	// [etcd's full quota](../datastores/etcd.md#a-full-quota). Override it if the cure is a restart of all nodes.
	RuleClusterFault Rule = "cluster_fault"
	// Stops no node while a shard [is split](../tasks/split-brain.md), and takes writes on two sides. Override it only for a playbook that
	// repairs the split.
	RuleSplit Rule = "split"
)

// Rules are all rules.
var Rules = []Rule{RuleLimit, RuleCopies, RuleFailover, RuleUnsafeToStop, RuleGuard, RuleWindow, RuleDataLoss, RuleSharedMachine, RuleBadStart,
	RuleOtherWork, RuleLostSlot, RuleClusterFault, RuleSplit}

// RuleNames returns the names of rules.
func RuleNames(rules []Rule) []string {
	names := make([]string, len(rules))
	for i, rule := range rules {
		names[i] = string(rule)
	}
	return names
}

// LiftedWithLimit reports whether override_limit lifts the rule.
func (rule Rule) LiftedWithLimit() bool {
	return !slices.Contains([]Rule{RuleFailover, RuleUnsafeToStop, RuleDataLoss, RuleSharedMachine, RuleBadStart, RuleOtherWork, RuleLostSlot,
		RuleClusterFault, RuleSplit}, rule)
}

// Overrides reports whether a person has lifted a rule for the run.
func (r *Run) Overrides(rule Rule) bool {
	return r.OverrideLimit && rule.LiftedWithLimit() || slices.Contains(r.Override, rule)
}

// LiftedByBadStart reports whether an override of RuleBadStart lifts a refusal. The receiver may be nil.
func (e *Error) LiftedByBadStart() bool {
	return e != nil && e.Code == CodeBadStart && e.Data["harm"] != string(HarmNoHandOver)
}

// HeldBy returns the rule that blocks the run or has ended it, together with the cause. For a WaitNode wait, the cause has the code
// from the wait's data. For other waits, the code is the WaitReason. After a guard has timed out, it is CodeGuardTimeout.
//
// The cause is nil if no rule blocks the run. It is also nil if the run only waits for open batches, which end by themselves.
func (r *Run) HeldBy() (rule Rule, why *Error) {
	why = &Error{}
	if w := r.Waiting; w != nil && (w.For == WaitWindow || w.For == WaitGuard) {
		why.Code, why.Data = string(w.For), w.Data
	} else if w != nil && w.For == WaitNode && (w.Until != nil || KeyHold.In(w.Data) || w.Cause() == CauseOtherWork) {
		why.Code, why.Data = string(w.Cause()), w.Data
	} else if w != nil && w.For == WaitGate && KeyClusterFault.Get(w.Data) {
		return RuleClusterFault, &Error{Code: string(w.For), Data: w.Data}
	} else if r.Error != nil && r.Error.Code == CodeGuardTimeout {
		*why = *r.Error
	} else if r.Error != nil && r.Error.Code == CodeLimitTimeout {
		cause, _ := r.Error.Data["why"].(map[string]any)
		why.Code, _ = cause["code"].(string)
		why.Data, _ = cause["data"].(map[string]any)
	} else if refusal := r.Error.ofNamedNode(CodeBadStart); refusal.LiftedByBadStart() && r.State == RunFailed {
		return RuleBadStart, refusal
	}
	switch ofCluster := KeyClusterRule.Get(why.Data); {
	case slices.Contains([]string{CauseCopies, CauseFailover, CauseUnsafeToStop, CauseOtherWork, CodeDataLoss, CodeSharedMachine, CodeLostSlot}, why.Code):
		return Rule(why.Code), why
	case why.Code == CauseMaxUnavailable && (ofCluster || KeyDefaultLimit.Get(why.Data)):
		return RuleLimit, why
	case ofCluster && why.Code == string(WaitWindow):
		return RuleWindow, why
	case ofCluster:
		return RuleGuard, why
	}
	return "", nil
}

// ofNamedNode searches the failed nodes that a run's error names, and returns the first of their errors with the given code. It
// returns nil if there is none. The receiver may be nil.
func (e *Error) ofNamedNode(code string) *Error {
	if e == nil {
		return nil
	}
	named, _ := e.Data["named"].([]any)
	for _, item := range named {
		node, _ := item.(map[string]any)
		if failure, _ := node["error"].(map[string]any); failure["code"] == code {
			data, _ := failure["data"].(map[string]any)
			return &Error{Code: code, Data: data}
		}
	}
	return nil
}

// HeldByLimit returns why the run is blocked if override_limit would unblock it. Otherwise it returns nil.
func (r *Run) HeldByLimit() *Error {
	if rule, why := r.HeldBy(); rule.LiftedWithLimit() {
		return why
	}
	return nil
}

// OverrideObjects names what a request overrides, for AuditTarget.Objects.
func OverrideObjects(rules []Rule, limit, freeze bool) (objects []string) {
	for _, rule := range Rules {
		if limit && rule.LiftedWithLimit() || slices.Contains(rules, rule) {
			objects = append(objects, "override/"+string(rule))
		}
	}
	if freeze {
		objects = append(objects, "override/freeze")
	}
	return objects
}
