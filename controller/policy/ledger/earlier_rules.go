package ledger

import (
	"maps"
	"slices"

	"github.com/replicante-io/playbooks/record"
)

// A run whose playbook was stored with earlier rules has the warning CodeRulesChanged. A new run gets it when it is created. A run that an
// earlier release has created gets it from its first leader of this release, with keyPauses set until the run has paused for it.
const keyPauses = "pauses"

func changesRules(w record.Error) bool { return w.Code == record.CodeRulesChanged }

// WarnOfRules adds the warnings CodeRulesChanged that the run lacks. With pauses, the run has to pause before its next batch.
func (l *runWriter) WarnOfRules(warnings []record.Error, pauses bool) {
	for _, w := range warnings {
		if slices.ContainsFunc(l.Run.Warnings, func(had record.Error) bool { return changesRules(had) && had.Data["playbook"] == w.Data["playbook"] }) {
			continue
		}
		if pauses {
			w.Data[keyPauses] = true
		}
		l.change().Warnings = append(slices.Clip(l.Run.Warnings), w)
	}
}

// OwesPause reports whether the run has yet to pause for the change of its rules.
func (r *Records) OwesPause() bool {
	return slices.ContainsFunc(r.Run.Warnings, func(w record.Error) bool { return changesRules(w) && w.Data[keyPauses] == true })
}

// SettlePause records that the run needs no further pause for the change of its rules, and returns that change. OwesPause must be true.
func (l *runWriter) SettlePause() *record.Error {
	run := l.change()
	run.Warnings = withoutPause(run.Warnings)
	return new(run.Warnings[slices.IndexFunc(run.Warnings, changesRules)])
}

func withoutPause(warnings []record.Error) []record.Error {
	warnings = slices.Clone(warnings)
	for i, w := range warnings {
		if changesRules(w) {
			warnings[i].Data = maps.Clone(w.Data)
			delete(warnings[i].Data, keyPauses)
		}
	}
	return warnings
}
