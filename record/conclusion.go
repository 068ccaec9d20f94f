package record

import "slices"

// Conclusion says what a DONE run has left out, and who the primary is. Only playbooks with final_check produce a conclusion.
type Conclusion struct {
	LeftOut []Omission `json:"left_out,omitempty"`
	// Unchanged lists the changes that the run has announced, but that the restarts have not made.
	Unchanged []UnchangedSetting `json:"unchanged,omitempty"`
	// Clusters is true in a campaign. LeftOut and Unchanged then name clusters instead of nodes.
	Clusters bool `json:"clusters,omitempty"`
	// Primaries is nil if no node reports the role of primary.
	Primaries *SomeNodes `json:"primaries,omitempty"`
	// Unfinalized is set if the run has brought all nodes to another release series, and a person has yet to finalize that.
	Unfinalized *Unfinalized `json:"unfinalized,omitempty"`

	// Message and Notes are not stored: the API builds them. Message is one line. Notes are sentences about what the run could not see.
	Message string   `json:"message,omitempty"`
	Notes   []string `json:"notes,omitempty"`
}

// Omission lists the nodes that a run has left out for the same reason.
type Omission struct {
	OmissionReason `bson:",inline"`
	SomeNodes      `bson:",inline"`
}

// OmissionReason says why a run has left nodes out.
type OmissionReason struct {
	// Code is the reason, such as not_needed, no_hand_over, disabled or subset.
	Code string `json:"code"`
	// Need is restart or reboot. It is set with the codes not_needed and needed_later.
	Need Effect `json:"need,omitempty"`
	// Unwatched names the nodes' driver if their agents watch no files, and so may have missed the need for a restart.
	Unwatched string `json:"unwatched,omitempty"`
	// Forgotten is true if the nodes were forgotten during the run. It is set with the code disabled.
	Forgotten bool `json:"forgotten,omitempty"`
}

// Undone reports whether the nodes needed the run's work, and no user has left them out.
func (why OmissionReason) Undone() bool {
	return why.Code == CodeNoHandOver || why.Code == CauseNeededLater || why.Code == CauseNeighbourStays
}

// Undone reports whether the run has left out a node that needed its work. The receiver may be nil.
func (c *Conclusion) Undone() bool {
	return c != nil && slices.ContainsFunc(c.LeftOut, Omission.Undone)
}

// Add adds a node that was left out.
func (c *Conclusion) Add(node string, why OmissionReason) {
	at := slices.IndexFunc(c.LeftOut, func(o Omission) bool { return o.OmissionReason == why })
	if at < 0 {
		at, c.LeftOut = len(c.LeftOut), append(c.LeftOut, Omission{OmissionReason: why})
	}
	c.LeftOut[at].Add(node)
}

// UnchangedSetting lists the nodes that have kept the old value of a setting.
type UnchangedSetting struct {
	Name      string `json:"name"`
	SomeNodes `bson:",inline"`
}

// AddUnchanged adds a node that has kept the old values of some settings.
func (c *Conclusion) AddUnchanged(node string, names []string) {
	for _, name := range names {
		at := slices.IndexFunc(c.Unchanged, func(u UnchangedSetting) bool { return u.Name == name })
		if at < 0 && len(c.Unchanged) < MaxSettingChanges {
			at, c.Unchanged = len(c.Unchanged), append(c.Unchanged, UnchangedSetting{Name: name})
		}
		if at >= 0 {
			c.Unchanged[at].Add(node)
		}
	}
}

// FailedFinalCheck reports whether the run has failed in its final check. A retry repeats that check, although no node has failed.
func (r *Run) FailedFinalCheck() bool {
	return r.State == RunFailed && r.Error != nil && r.Error.Code == CodeFinalCheck
}

// NeedsNewRun reports whether a retry of the failed run would only repeat a check, and not the work that the check misses. That holds
// for a switchover whose role has moved again, and for nodes that still need the restart or the reboot that they have had.
func (r *Run) NeedsNewRun() bool {
	if !r.FailedFinalCheck() {
		return r.RoleMovedAgain()
	}
	named, _ := r.Error.Data["named"].([]any)
	return slices.ContainsFunc(named, func(item any) bool {
		problem, _ := item.(map[string]any)
		return problem["need"] != nil
	})
}

// RoleMovedAgain reports whether a switchover has failed because the primary's role did not stay where the run had moved it.
func (r *Run) RoleMovedAgain() bool {
	return r.State == RunFailed && r.Playbook.Name == SwitchoverPlaybook && r.Error.ofNamedNode(CodeNoEffect) != nil
}
