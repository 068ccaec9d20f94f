package render

import (
	"fmt"
	"strings"
	"time"

	"github.com/replicante-io/playbooks/internal/text"
	"github.com/replicante-io/playbooks/record"
)

// Start is a run request that the user is asked to confirm.
type Start struct {
	record.RunRequest
	Servers     []string
	TypedParams []string  // as name=value
	At          time.Time // zero if the run starts at once
}

// Lines repeats the request below its plan, directly above the question.
func (s *Start) Lines() (lines []string) {
	add := func(label, value string) {
		if value != "" {
			lines = append(lines, fmt.Sprintf("%-10s %s", label+":", value))
		}
	}
	add("server", text.List(s.Servers))
	add("run", fmt.Sprintf("%s revision %d on %s", s.Playbook, s.Revision, text.Place(s.Cluster)))
	add("params", strings.Join(s.TypedParams, " "))
	add("where", s.Where)
	add("only", text.List(s.Nodes))
	if s.OverrideFreeze {
		add("freezes", "are overridden")
	}
	if s.OverrideLimit {
		add("limit", "overridden; the run continues no matter how many nodes are down")
	}
	add("overrides", text.List(record.RuleNames(s.Override)))
	if s.IfBusy == "fail" {
		add("if busy", "the start is refused if another run is in the way")
	}
	if !s.At.IsZero() {
		add("starts", Ahead(s.At, time.Now())+"; the plan shows the cluster as it is now")
	}
	return lines
}
