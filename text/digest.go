package text

import (
	"strings"

	"github.com/replicante-io/playbooks/record"
)

// Digest returns the known parts of a digest, as "program 3fa9c1d2e0b4, action 77ab01ce5d12".
func Digest(d record.Digest) string {
	var parts []string
	for _, part := range record.DigestParts {
		if d.Part(part) != "" {
			parts = append(parts, part+" "+d.Part(part))
		}
	}
	return strings.Join(parts, ", ")
}

func differentParts(v values) string {
	if v.text("part") == "program" {
		return "different programs"
	}
	return "different commands or settings"
}

// differingAction returns the short name of the action in which nodes differ, and a phrase for the difference.
func differingAction(v values) (action, difference string) {
	action, command := strings.CutPrefix(v.text("action"), record.CommandPrefix)
	if !command && v.text("part") == "program" {
		return action, "different agent versions or programs"
	}
	return action, differentParts(v)
}

func nodesDifferText(v values) string {
	action, what := differingAction(v)
	return "nodes have " + what + " for action " + action + ": " + v.first("groups", v.number("count"), "; ", func(group values) string {
		return group.text("digest") + " on " + group.names("nodes", group.number("count"))
	})
}

func ranDifferentlyText(v values) string {
	return "step " + v.text("step") + " of stage " + v.text("stage") + " ran " + differentParts(v) + ": " +
		v.text("digest") + " on " + v.text("node") + ", " + v.text("other_digest") + " on " + v.text("other_node")
}
