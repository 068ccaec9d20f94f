package record

import (
	"slices"
	"strings"
	"time"
)

// The built-in actions of agents that know their datastore. An agent has those that its file allows.
const (
	ActionHandOver       = "agent.replicante.io/hand_over"
	ActionRestart        = "agent.replicante.io/restart"
	ActionPrepareUpgrade = "agent.replicante.io/prepare_upgrade"
	ActionUpgrade        = "agent.replicante.io/upgrade"
	ActionPreparePatch   = "agent.replicante.io/prepare_patch"
	ActionPatch          = "agent.replicante.io/patch"
	ActionReboot         = "agent.replicante.io/reboot"
	ActionAfterStart     = "agent.replicante.io/after_start"
)

// AllowedBy has the built-in actions, each with the word in datastore.allow that turns it on.
var AllowedBy = map[string]string{
	ActionHandOver: "hand_over", ActionRestart: "restart", ActionPrepareUpgrade: "upgrade", ActionUpgrade: "upgrade",
	ActionPreparePatch: "patch", ActionPatch: "patch", ActionReboot: "reboot",
}

// MachineActions are the built-in actions that affect everything on a machine.
var MachineActions = []string{ActionUpgrade, ActionPatch, ActionReboot}

// BuiltinPrefix begins the names of the built-in playbooks. No other playbook has a dot in its name.
const BuiltinPrefix = "builtin."

// IsBuiltin reports whether a name is reserved for a built-in playbook.
func IsBuiltin(name string) bool { return strings.HasPrefix(name, BuiltinPrefix) }

// Upkeep says what maintenance a node needs, and what stands in its way.
type Upkeep struct {
	Driver       string     `json:"driver,omitempty"`         // of the agent; "" if it has none
	StoreStartTS *time.Time `json:"store_start_ts,omitempty"` // when the datastore's process started; nil if the agent does not know that process
	BootTS       *time.Time `json:"boot_ts,omitempty"`        // when the machine started
	NeedsRestart string     `json:"needs_restart,omitempty"`  // why the datastore needs a restart; "" if it does not
	NeedsReboot  string     `json:"needs_reboot,omitempty"`   // why the machine needs a reboot; "" if it does not
	Caveats      []Caveat   `json:"caveats,omitempty"`
}

// Caveat is a consequence of work on a node that waiting does not cure.
type Caveat struct {
	Code    string `json:"code"` // data_loss, shared_machine, unsupported, downtime or no_hand_over
	Message string `json:"message"`
	// Actions are the kinds of actions that it is about. Without any, it is about each step that takes the node out of service.
	Actions []string `json:"actions,omitempty"`
}

// Forbids reports whether a run must not do what the caveat is about. Otherwise it is only a warning.
func (c *Caveat) Forbids(run *Run) bool {
	switch c.Code {
	case CodeDataLoss, CodeSharedMachine:
		return !run.Overrides(Rule(c.Code))
	}
	return c.Code == CodeUnsupported
}

// AllCaveats returns the caveats. U may be nil.
func (u *Upkeep) AllCaveats() []Caveat {
	if u == nil {
		return nil
	}
	return u.Caveats
}

// Urgency returns what runs and people have to learn at once if it changes. U may be nil.
func (u *Upkeep) Urgency() (urgency string) {
	if u == nil {
		return ""
	}
	for _, caveat := range u.Caveats {
		urgency += caveat.Code + " "
	}
	if u.NeedsRestart != "" {
		urgency += "restart "
	}
	if u.NeedsReboot != "" {
		urgency += "reboot "
	}
	return urgency
}

// maxCaveats bounds the caveats of a node, and the actions of each.
const maxCaveats = 16

// Storable returns a copy within the bounds of the store. U may be nil.
func (u *Upkeep) Storable() *Upkeep {
	if u == nil {
		return nil
	}
	clean := func(text string) string { return CleanText(text, MaxName) }
	stored := &Upkeep{Driver: clean(u.Driver), NeedsRestart: clean(u.NeedsRestart), NeedsReboot: clean(u.NeedsReboot)}
	if u.StoreStartTS != nil {
		stored.StoreStartTS = new(Time(*u.StoreStartTS))
	}
	if u.BootTS != nil {
		stored.BootTS = new(Time(*u.BootTS))
	}
	for _, caveat := range u.Caveats[:min(len(u.Caveats), maxCaveats)] {
		actions := slices.Clone(caveat.Actions[:min(len(caveat.Actions), maxCaveats)])
		for i := range actions {
			actions[i] = clean(actions[i])
		}
		stored.Caveats = append(stored.Caveats, Caveat{clean(caveat.Code), clean(caveat.Message), actions})
	}
	return stored
}
