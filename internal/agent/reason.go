package agent

import (
	"slices"

	"github.com/replicante-io/playbooks/agent/wire"
	"github.com/replicante-io/playbooks/internal/agent/reason"
	"github.com/replicante-io/playbooks/record"
)

func (i Info) node() *record.Node {
	return &record.Node{Status: record.Status(i.Status), StatusReason: i.Reason, UnsafeToStop: i.UnsafeToStop, Upkeep: i.Upkeep, Reasons: i.Reasons}
}

// AllReasons returns the reasons as values, without the warnings. The text of a user's probe stays as it is.
func (i Info) AllReasons() []record.NodeReason {
	all := i.node().AllReasons()
	for at := range all {
		if r := &all[at]; r.Key == record.ReasonOlderAgent || r.Key == record.ReasonOlderAgentMessage {
			r.Key, r.Subject = record.ReasonProbe, record.SubjectOf(r.Cause)
		}
	}
	return all
}

// SetReasons replaces the reasons, and makes the messages from them. See record.Node.SetReasons.
func (i *Info) SetReasons(all []record.NodeReason) {
	n := i.node()
	n.SetReasons(all)
	i.Reasons, i.Reason, i.UnsafeToStop, i.Upkeep = n.Reasons, n.StatusReason, n.UnsafeToStop, n.Upkeep
}

// Report returns the status, the reasons and the upkeep as they are sent. The reasons begin with the agent's own warnings, which may be
// empty, and include the probe's.
func (i Info) Report(warnings ...string) *record.Node {
	n := i.node()
	n.SetReasons(slices.Concat(asWarnings(warnings), i.AllReasons(), asWarnings(i.Warnings)))
	return n
}

func asWarnings(texts []string) (all []record.NodeReason) {
	for _, text := range texts {
		if text != "" {
			all = append(all, record.StatusHealthy.Because(record.ReasonWarning, text))
		}
	}
	return all
}

// setUnknown makes the status UNKNOWN, with an error as its only reason. The reasons not to stop the node stay.
func (i *Info) setUnknown(err error) {
	why := reason.From(record.ReasonProbe, err).Value()
	why.Kind = record.ReasonNotChecked
	n := i.node()
	n.SetStatus(record.StatusUnknown, why)
	i.Status, i.Reason, i.Reasons = wire.StatusUnknown, n.StatusReason, n.Reasons
}

// shortenObjections keeps only the first line of what a probe has printed as its objection to a stop.
func (i *Info) shortenObjections() {
	if len(i.Reasons) == 0 {
		i.UnsafeToStop = firstLine(i.UnsafeToStop)
		return
	}
	all := i.AllReasons()
	for at, r := range all {
		if r.Key == record.ReasonProbe && r.Obstacle == record.ObstacleUnsafe {
			all[at].Cause = firstLine(r.Cause)
		}
	}
	i.SetReasons(slices.DeleteFunc(all, func(r record.NodeReason) bool { return r.Key == record.ReasonProbe && r.Cause == "" }))
}

// actionReason returns an action's progress line or warning in the form in which it is sent.
func actionReason(why *reason.Reason) (string, wire.Reason, *wire.Details) {
	if why.Empty() {
		return "", wire.Reason{}, nil
	}
	parts := why.Value().Parts().Within(record.MaxName)
	return parts.String(), wire.Reason(parts), detailsOf(why)
}

func detailsOf(why *reason.Reason) *wire.Details {
	details := &wire.Details{}
	for _, m := range why.Value().Storable().Members {
		details.Members = append(details.Members, m.Name)
	}
	return details
}
