package validate

import (
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/replicante-io/playbooks/tests/robustness/harm"
)

// noHarm checks each restart by a run or a holder. The restart must not lose a write, make a shard unavailable, or hit a node
// outside the stage's targets. Damage that would also have happened without the restart does not count.
func (h *history) noHarm() {
	for _, cluster := range slices.Sorted(maps.Keys(h.Datastores)) {
		datastore := h.Datastores[cluster]
		datastore.Events = slices.Clone(datastore.Events)
		for i := range datastore.Events {
			e := &datastore.Events[i]
			if a := h.actions[e.Run]; a != nil && a.run != nil { // savedBeforeSent reports unknown actions
				e.Run, e.Note, e.Role = a.run.ID, a.ID, a.targetedRole()
				e.Blind = h.DatastoresSince.Add(e.At).Sub(h.undecided(a.run.ID, a.StartTS)) + commitDelay
			} else if g, found := h.grantOf(e.Run); found {
				e.Blind = h.DatastoresSince.Add(e.At).Sub(h.undecided(e.Run, g.granted)) + commitDelay + grantDelay
			}
		}
		for _, found := range harm.Judge(datastore) {
			e := found.Event
			h.report(Violation{Run: e.Run, Node: e.Node, Action: e.Note}, "%s at %s: %s", found.Kind, clock(h.DatastoresSince.Add(e.At)), found.Text)
		}
	}
}

// undecided returns the earliest time at which the run can have made a decision, given the time at which the decision was saved.
// This is the time of the run's previous commit. The decision may take effect much later, because the store, a takeover or an agent
// can delay it.
func (h *history) undecided(run string, saved time.Time) time.Time {
	for _, c := range slices.Backward(h.Commits[run]) {
		if c.Stored.Before(saved) {
			return c.Stored
		}
	}
	return saved
}

// targetedRole returns the role that the action's stage targets. It returns "" unless this is the node's first action in the stage.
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
