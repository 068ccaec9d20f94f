package agent

import (
	"slices"
	"strings"

	"github.com/replicante-io/playbooks/agent/internal/advice"
	"github.com/replicante-io/playbooks/agent/wire"
	"github.com/replicante-io/playbooks/record"
)

// withReasons adds the parts of each message to the facts, and fits the messages to the control plane's limits.
func (i Info) withReasons() Info {
	if i.Upkeep == nil {
		return i
	}
	u := *i.Upkeep
	i.Upkeep, u.Reasons, u.Caveats = &u, nil, slices.Clone(u.Caveats)
	if status := i.statusParts(); status.Cause != "" {
		u.Reasons = append(u.Reasons, status)
	}
	for _, message := range []*string{&i.UnsafeToStop, &u.HandOverBlocked} {
		if *message != "" {
			parts := advice.Split(strings.ReplaceAll(*message, "\n", "; "), i.Advice).Within(record.MaxName) // errors.Join separates errors by lines
			*message, u.Reasons = parts.String(), append(u.Reasons, parts)
		}
	}
	for n, caveat := range u.Caveats {
		parts := advice.Split(caveat.Message, i.Advice).Within(record.MaxName)
		u.Caveats[n].Message, u.Caveats[n].Reason = parts.String(), &parts
	}
	return i
}

func (i Info) statusParts() record.Reason {
	const most = record.MaxReason - record.MaxName // leaves room for the agent's own warnings
	return advice.Split(JoinReasons(append([]string{i.Reason}, i.Warnings...)...), i.Advice).Within(most)
}

// actionReason returns an action's progress line or warning, and its parts, in the form in which they are sent.
func actionReason(message string, clauses []string) (string, wire.Reason) {
	parts := advice.Split(message, clauses).Within(record.MaxName)
	return parts.String(), wire.Reason(parts)
}
