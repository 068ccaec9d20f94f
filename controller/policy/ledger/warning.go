package ledger

import (
	"maps"
	"slices"

	"github.com/replicante-io/playbooks/record"
)

const (
	// maxActionWarnings is how many distinct action warnings a run shows.
	maxActionWarnings = 10
	// maxWarned is how many nodes one warning names.
	maxWarned = 4
)

// setWarning records the warning of a node's latest action. The run lists each warning once, with the nodes that have reported it.
func (l *Ledger) setWarning(n *Node, why string, parts *record.Reason) {
	if why == "" {
		return
	}
	counted := slices.ContainsFunc(n.Actions, func(a record.Action) bool { return a.Warning == why })
	n.LastAction().Warning = why
	if counted {
		return
	}
	warnings, count := slices.Clone(l.Run.Warnings), 0
	for i, w := range warnings {
		if w.Code != record.CodeActionWarns {
			continue
		}
		if w.Data["why"] == why {
			warnings[i].Data = withOneMore(w.Data, n.ID())
			l.change().Warnings = warnings
			return
		}
		count++
	}
	if count < maxActionWarnings {
		l.change().Warnings = append(warnings, record.Error{Code: record.CodeActionWarns, Data: record.Document{"node": n.ID(), "count": int64(1)}.WithReason("why", why, parts)})
	}
}

// withOneMore returns a copy of a warning's data with one more node added.
func withOneMore(data record.Document, node string) record.Document {
	count, _ := data["count"].(int64)
	others, _ := data["others"].([]any)
	data = maps.Clone(data)
	data["count"] = count + 1
	if count < maxWarned {
		data["others"] = append(slices.Clone(others), node)
	}
	return data
}
