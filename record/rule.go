package record

import "slices"

// Rule is a rule that protects a cluster, and that a person can override. The playbook's own guard, max_unavailable and windows are not among them.
type Rule string

// The rules. make generated writes the comments into docs/reference/runs.md.
const (
	RuleLimit         Rule = "limit"          // The default limit, and the `max_unavailable` of the cluster's document.
	RuleCopies        Rule = "copies"         // The healthy copies that shards need.
	RuleFailover      Rule = "failover"       // The wait for the failover of a primary that is down.
	RuleUnsafeToStop  Rule = "unsafe_to_stop" // The objections of drivers and probes.
	RuleGuard         Rule = "guard"          // The guard of the cluster's document.
	RuleWindow        Rule = "window"         // The windows of the cluster's document.
	RuleDataLoss      Rule = "data_loss"      // The refusal to stop a node that would lose data.
	RuleSharedMachine Rule = "shared_machine" // The refusal to upgrade, patch or reboot a machine with another node or instance.
)

// Rules are all rules.
var Rules = []Rule{RuleLimit, RuleCopies, RuleFailover, RuleUnsafeToStop, RuleGuard, RuleWindow, RuleDataLoss, RuleSharedMachine}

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
	return !slices.Contains([]Rule{RuleFailover, RuleUnsafeToStop, RuleDataLoss, RuleSharedMachine}, rule)
}

// Overrides reports whether a person has lifted a rule for the run.
func (r *Run) Overrides(rule Rule) bool {
	return r.OverrideLimit && rule.LiftedWithLimit() || slices.Contains(r.Override, rule)
}

// HeldBy returns the rule that holds the run, or has ended it, and why. The code of why is that of a wait for a node, the reason of another
// wait, or CodeGuardTimeout. Why is nil if no rule does, or if only open batches are in the way: these end by themselves.
func (r *Run) HeldBy() (rule Rule, why *Error) {
	why = &Error{}
	if w := r.Waiting; w != nil && (w.For == WaitWindow || w.For == WaitGuard) {
		why.Code, why.Data = string(w.For), w.Data
	} else if w != nil && w.For == WaitNode && (w.Until != nil || w.Data["hold"] != nil) {
		why.Code, _ = w.Data["code"].(string)
		why.Data = w.Data
	} else if r.Error != nil && r.Error.Code == CodeGuardTimeout {
		*why = *r.Error
	} else if r.Error != nil && r.Error.Code == CodeLimitTimeout {
		cause, _ := r.Error.Data["why"].(map[string]any)
		why.Code, _ = cause["code"].(string)
		why.Data, _ = cause["data"].(map[string]any)
	}
	switch ofCluster := why.Data["cluster_rule"] == true; {
	case why.Code == CauseCopies, why.Code == CauseFailover, why.Code == CauseUnsafeToStop, why.Code == CodeDataLoss, why.Code == CodeSharedMachine:
		return Rule(why.Code), why
	case why.Code == CauseMaxUnavailable && (ofCluster || why.Data["default"] == true):
		return RuleLimit, why
	case ofCluster && why.Code == string(WaitWindow):
		return RuleWindow, why
	case ofCluster:
		return RuleGuard, why
	}
	return "", nil
}

// HeldByLimit is the why of HeldBy if override_limit lifts that rule, and otherwise nil.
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
