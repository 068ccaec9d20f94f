package datastore

import (
	"slices"

	"github.com/replicante-io/playbooks/record"
)

// A harm that shows after a start fails the node, unless somebody has known of that harm and has accepted it.

// foresight is what was known of a start before it failed its node. It is part of the baseline.
type foresight struct {
	// Harms were predicted just before the stop, and have not refused it.
	Harms []record.Harm `json:"harms,omitempty"`
	// DataLoss is true if the node had the caveat data_loss at its stop.
	DataLoss bool `json:"data_loss,omitempty"`
	// MayStartEmpty is explained at needs.Result.
	MayStartEmpty bool `json:"may_start_empty,omitempty"`
	// Shown has the harms with which the action ShownBy has failed. A person who retries the run has seen them.
	Shown   []record.Harm `json:"shown,omitempty"`
	ShownBy string        `json:"shown_by,omitempty"`
}

// with returns what is known after another stop of the same run.
func (f foresight) with(later foresight) foresight {
	for _, h := range later.Harms {
		if !slices.ContainsFunc(f.Harms, sameCause(h)) {
			f.Harms = append(slices.Clip(f.Harms), h)
		}
	}
	f.DataLoss, f.MayStartEmpty = f.DataLoss || later.DataLoss, f.MayStartEmpty || later.MayStartEmpty
	return f
}

func sameCause(h record.Harm) func(record.Harm) bool {
	return func(other record.Harm) bool { return h.Kind == other.Kind && h.Setting == other.Setting }
}

// unaccepted returns the index of the first harm that nobody has accepted, or -1.
//
// A driver may blame one setting before the start, and another one or none after it. So a predicted harm that has not come true in its
// own terms stands for one other harm of its kind.
func (a *attempt) unaccepted(harms []record.Harm, known foresight) int {
	spare := slices.DeleteFunc(slices.Clone(known.Harms), func(h record.Harm) bool { return slices.ContainsFunc(harms, sameCause(h)) })
	for i, h := range harms {
		shown := slices.ContainsFunc(known.Shown, sameCause(h)) && !a.call.WasLost(known.ShownBy)
		switch like := slices.IndexFunc(spare, func(other record.Harm) bool { return other.Kind == h.Kind }); {
		case h.Kind == record.HarmLosesData && (known.MayStartEmpty || a.args.OverrideDataLoss && (known.DataLoss || shown)):
		case slices.ContainsFunc(known.Harms, sameCause(h)), shown && a.args.StartCheck == record.WarnOnly:
		case like >= 0:
			spare = slices.Delete(spare, like, like+1)
		default:
			return i
		}
	}
	return -1
}

// failUnaccepted returns an error if a restarted server has a harm that nobody has accepted. It moves that harm to the front of the report.
func (a *attempt) failUnaccepted(report *record.StartReport) error {
	todo, err := a.pending.read()
	if err != nil || len(report.Harms) == 0 { // only a baseline of this run yields harms
		return err
	}
	at := a.unaccepted(report.Harms, todo.Baseline.Known)
	if at < 0 {
		return nil
	}
	report.Harms[0], report.Harms[at] = report.Harms[at], report.Harms[0]
	_ = a.pending.change(func(p *pendingWork) { // after an error, a retry fails with these harms once more
		p.Baseline = new(*p.Baseline)
		p.Baseline.Known.Shown, p.Baseline.Known.ShownBy = report.Harms, a.call.ID()
	})
	return a.startedBadly(report)
}
