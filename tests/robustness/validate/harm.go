package validate

import (
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/replicante-io/playbooks/tests/robustness/harm"
)

// noHarm: no restart, by a run or a holder, loses a write or takes a shard out of service that was safe without it, and none is outside its stage's targets.
func (h *history) noHarm() {
	for _, cluster := range slices.Sorted(maps.Keys(h.Datastores)) {
		told := h.Datastores[cluster]
		told.Events = slices.Clone(told.Events)
		for i := range told.Events {
			e := &told.Events[i]
			if a := h.actions[e.Run]; a != nil && a.run != nil { // see savedBeforeSent
				e.Run, e.Note, e.Role = a.run.ID, a.ID, a.targetedRole()
				e.Blind = h.DatastoresSince.Add(e.At).Sub(h.undecided(a.run.ID, a.StartTS)) + heeded
			} else if g, found := h.grantOf(e.Run); found {
				e.Blind = h.DatastoresSince.Add(e.At).Sub(h.undecided(e.Run, g.granted)) + heeded + clearance
			}
		}
		for _, found := range harm.Judge(told) {
			e := found.Event
			h.report(Violation{Run: e.Run, Node: e.Node, Action: e.Note}, "%s at %s: %s", found.Kind, clock(h.DatastoresSince.Add(e.At)), found.Text)
		}
	}
}

// undecided returns the last time at which a run had certainly not decided what it saved at a time: that of its commit before. The store, a takeover
// or an agent may have delayed the effect for long since.
func (h *history) undecided(run string, saved time.Time) time.Time {
	for _, c := range slices.Backward(h.Commits[run]) {
		if c.Stored.Before(saved) {
			return c.Stored
		}
	}
	return saved
}

// targetedRole returns the role that the stage of an action is for, if that is its node's first action there. Otherwise it returns "".
func (a *action) targetedRole() string {
	stage := a.run.stage(a.Stage)
	first := slices.IndexFunc(a.node.Actions, func(other Action) bool { return other.Stage == a.Stage })
	if stage == nil || a.node.Actions[first].ID != a.ID {
		return ""
	}
	if role, found := strings.CutPrefix(stage.Targets, "node.role == "); found {
		return strings.Trim(role, `"`)
	}
	return ""
}
