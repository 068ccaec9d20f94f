package record

import (
	"cmp"
	"slices"
	"strings"
)

// StartReport describes a restart of one node's server. Before the restart, it is a prediction. After the restart, it lists what
// the agent has observed.
//
// A report leaves the node, so it contains only names, file positions, numbers, booleans, enumerations and addresses.
type StartReport struct {
	Changes []SettingChange `json:"changes,omitempty"`
	// MoreChanges counts the changes that were left out because the list is too long.
	MoreChanges int    `json:"more_changes,omitempty"`
	Harms       []Harm `json:"harms,omitempty"`
	// Caveats is set only in a prediction. It has the current caveats for which ReasonKey.OfNextStart is true, whereas the node's own
	// may be some seconds old.
	Caveats []Caveat `json:"caveats,omitempty"`
	// NextProduct and NextVersion are set only in a prediction, if the next start runs another version than the server does now.
	NextProduct string `json:"next_product,omitempty"`
	NextVersion string `json:"next_version,omitempty"`
	// Successors is set only in the prediction of a primary that hands over. See HandingOverTo.
	Successors []SuccessorHarm `json:"successors,omitempty"`
	// Limits is set only in a prediction. It includes the limits that do not change.
	Limits []ReplicaLimit `json:"limits,omitempty"`
	// Unpredicted is set only after a restart. It lists the settings that have other values than the agent had predicted.
	Unpredicted []UnpredictedChange `json:"unpredicted,omitempty"`
	// Unchanged is set only after a restart. It names the settings that have kept their values, although the run had announced a change.
	Unchanged []string `json:"unchanged,omitempty"`
	// NotChecked says why the report is incomplete. If it is set, an empty list of changes does not mean that nothing changes.
	NotChecked string `json:"not_checked,omitempty"`
	// NotCheckedKey is the key of that reason: ReasonServerDown, ReasonNoAnswer, ReasonQueryFailed or ReasonAgentUnreachable, or
	// ReasonNoHandOver while a hand-over would have to wait. An empty key stands for ReasonSettingsUnread.
	NotCheckedKey ReasonKey `json:"not_checked_key,omitempty"`
}

// SettingChange is a setting, or a watched file, that differs after a restart.
type SettingChange struct {
	Name   string `json:"name"`
	Before string `json:"before,omitempty"`
	After  string `json:"after,omitempty"`
	// Hidden is true if the values stay on the node, because they might be secret. Before and After are then empty.
	Hidden bool `json:"hidden,omitempty"`
	// AfterUnknown is true if the server will forget the current value, but does not reveal the next one.
	AfterUnknown bool `json:"after_unknown,omitempty"`
	// Unique is true if no two members of a shard may have the same value.
	Unique bool `json:"unique,omitempty"`
	// File and Line say where the new value is set, if that is known.
	File string `json:"file,omitempty"`
	Line int    `json:"line,omitempty"`
}

// HarmKind is one of the harms that RuleBadStart refuses.
type HarmKind string

// The kinds of harm.
const (
	HarmFileError       HarmKind = "file_error"       // The server does not start, because one of its files has an error.
	HarmLosesData       HarmKind = "loses_data"       // The server starts with a setting that loses data, or returns empty.
	HarmForeignSource   HarmKind = "foreign_source"   // The server replicates from a server outside its cluster.
	HarmCannotFollow    HarmKind = "cannot_follow"    // The server cannot replicate from the primary.
	HarmOwnCluster      HarmKind = "own_cluster"      // The server founds a cluster of its own.
	HarmOtherMember     HarmKind = "other_member"     // The server has started with another member ID.
	HarmReplicaLimit    HarmKind = "replica_limit"    // A replica has a lower limit than its primary. See ReplicaLimit.
	HarmStopsWrites     HarmKind = "stops_writes"     // The server starts with a setting with which it refuses writes as a primary.
	HarmWritableReplica HarmKind = "writable_replica" // The server is a read-only replica, and starts without that protection.

	HarmExpiredCertificate HarmKind = "expired_certificate" // The server starts with an expired certificate, which its peers verify.
	HarmDropsDuty          HarmKind = "drops_duty"          // The next primary does not do what this one does by its own settings, such as archiving WAL.
	HarmNoHandOver         HarmKind = "no_hand_over"        // The hand-over of plain replication would lose or break something. No override lifts this.
	HarmFailover           HarmKind = "failover"            // A failover manager could promote a replica while the primary is down, so that it returns as a second primary.
	HarmAgainstData        HarmKind = "against_data"        // The server starts with a setting or a limit that does not fit its data.
	HarmAgainstMembers     HarmKind = "against_members"     // The server starts with a setting that must be the same on the other members, and is not.
	HarmUnmetNeed          HarmKind = "unmet_need"          // The server does not start, because the machine lacks something that it needs.
	HarmOtherVersion       HarmKind = "other_version"       // The server does not start, because the installed version cannot take over its data or its plugins.
	HarmOtherSeries        HarmKind = "other_series"        // The server starts in another release series, without the checks of an upgrade.
	HarmUnchecked          HarmKind = "unchecked"           // A check that has worked before keeps timing out, so any harm is possible.
)

// PreventsStart reports whether the server stays down with this harm.
func (k HarmKind) PreventsStart() bool {
	return k == HarmFileError || k == HarmUnmetNeed || k == HarmOtherVersion
}

// OfHandOver reports whether the harm comes from a hand-over, even if no restart follows.
func (k HarmKind) OfHandOver() bool { return k == HarmDropsDuty || k == HarmNoHandOver }

// Harm is a reason why a server does not come back well from a restart.
type Harm struct {
	Kind    HarmKind `json:"kind"`
	Setting string   `json:"setting,omitempty"`
	// Cause and Advice are whole sentences, such as "It holds 96mb, and would start with maxmemory 4mb."
	Cause  string `json:"cause"`
	Advice string `json:"advice,omitempty"`
}

// CauseID is equal for harms with the same cause. See NodeReason.CauseID.
func (h *Harm) CauseID() string { return string(h.Kind) + "/" + SubjectOf(cmp.Or(h.Setting, h.Cause)) }

// Data returns the data for an error with CodeBadStart or CodeStartedBadly.
func (h *Harm) Data(node string) Document {
	return Document{"node": node, "harm": string(h.Kind), "setting": h.Setting, "cause": h.Cause, "advice": h.Advice}
}

// ReplicaLimit is a setting that must be at least as high on every replica as on its primary, such as PostgreSQL's max_connections.
type ReplicaLimit struct {
	Name   string `json:"name"`
	Before int64  `json:"before"`
	After  int64  `json:"after"` // the configured value, even if the server could not start with it yet
}

// ParamPrimaryFirst is the playbook param with which a user agrees that the primary restarts first and in place. Lowering a
// ReplicaLimit requires that order.
const ParamPrimaryFirst = "primary_first"

// StartCheck says which harms block a run. A run passes it to the built-in actions as the argument "start_check".
type StartCheck string

// The levels of a start check. Harms that do not block the run become warnings.
const (
	RefuseAll      StartCheck = "refuse"
	RefuseDataLoss StartCheck = "refuse_data_loss"
	WarnOnly       StartCheck = "warn"
)

// StartCheck returns the level that the run's overrides allow. Only a person's override accepts a loss of data, and not that of a node
// which holds itself.
func (r *Run) StartCheck() StartCheck {
	switch {
	case !r.Overrides(RuleBadStart):
		return RefuseAll
	case r.Hold != nil && r.Hold.ByNode:
		return RefuseDataLoss
	}
	return WarnOnly
}

// Lenient returns the level for a stop that may be the cure of a harm, so that at most a loss of data refuses it.
func (c StartCheck) Lenient() StartCheck {
	if c == RefuseAll {
		return RefuseDataLoss
	}
	return c
}

// Refuses reports whether a harm blocks the run. A foreign source counts as data loss, because it can replace the server's data. So does
// a second primary.
func (c StartCheck) Refuses(h Harm) bool {
	return h.Kind == HarmNoHandOver || c == RefuseAll || c == RefuseDataLoss && (h.Kind == HarmLosesData || h.Kind == HarmForeignSource || h.Kind == HarmFailover)
}

// MaxSettingChanges limits the changes that a StartReport or a Forecast lists.
const MaxSettingChanges = 100

// maxSettingText limits the name, the values and the file of a setting.
const maxSettingText = 200

// Storable returns a copy that is truncated to the store's limits. The receiver may be nil.
func (r *StartReport) Storable() *StartReport {
	if r == nil {
		return nil
	}
	const maxItems = 16
	short := func(text string) string { return CleanText(text, maxSettingText) }
	stored := &StartReport{NotChecked: CleanCause(r.NotChecked, maxSentences), Unpredicted: StorableUnpredicted(r.Unpredicted)}
	stored.NotCheckedKey = ReasonKey(short(string(r.NotCheckedKey)))
	stored.NextProduct, stored.NextVersion = short(r.NextProduct), short(r.NextVersion)
	for _, c := range r.Changes[:min(len(r.Changes), MaxSettingChanges)] {
		c.Name, c.Before, c.After, c.File = short(c.Name), short(c.Before), short(c.After), short(c.File)
		stored.Changes = append(stored.Changes, c)
	}
	stored.MoreChanges = min(max(r.MoreChanges, 0), 1<<20) + len(r.Changes) - len(stored.Changes)
	for _, name := range r.Unchanged[:min(len(r.Unchanged), MaxSettingChanges)] {
		stored.Unchanged = append(stored.Unchanged, short(name))
	}
	stored.Harms, stored.Caveats = storableList(r.Harms, maxItems, storableHarm), storableList(r.Caveats, maxCaveats, storableCaveat)
	stored.Successors = storableList(r.Successors, MaxMembers, func(h SuccessorHarm) SuccessorHarm {
		return SuccessorHarm{CleanText(h.Member, maxID), storableHarm(h.Harm)}
	})
	for _, limit := range r.Limits[:min(len(r.Limits), maxItems)] {
		limit.Name = short(limit.Name)
		stored.Limits = append(stored.Limits, limit)
	}
	return stored
}

func storableHarm(h Harm) Harm {
	return Harm{HarmKind(CleanText(string(h.Kind), maxSettingText)), CleanText(h.Setting, maxSettingText), CleanCause(h.Cause, maxSentences), CleanCause(h.Advice, maxSentences)}
}

// HarmsOf returns the harms of a prediction for a stop by the given action. Another release series is a harm unless the action
// upgrades to that series.
func (r *StartReport) HarmsOf(action string) []Harm {
	at := slices.IndexFunc(r.Caveats, func(c Caveat) bool { return c.Key == ReasonOtherSeries })
	if at < 0 || action == ActionUpgradeSeries || action == ActionHandOver {
		return r.Harms
	}
	why := r.Caveats[at].AsReason()
	return append(slices.Clip(r.Harms), Harm{Kind: HarmOtherSeries, Setting: "version", Cause: AsSentence(why.Cause), Advice: AsSentence(why.Advice)})
}

// AsSentence turns a clause, which may be empty, into a sentence.
func AsSentence(clause string) string {
	if clause == "" {
		return ""
	}
	if first, _, _ := strings.Cut(clause, " "); strings.ContainsAny(first, "_/") { // the name of a setting or a file
		return clause + "."
	}
	return strings.ToUpper(clause[:1]) + clause[1:] + "."
}

// LowersLimit reports whether the restart lowers any ReplicaLimit.
func (r *StartReport) LowersLimit() bool {
	return slices.ContainsFunc(r.Limits, func(l ReplicaLimit) bool { return l.After < l.Before })
}
