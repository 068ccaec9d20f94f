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

func nodesDifferText(v values) string {
	action, command := strings.CutPrefix(v.text("action"), record.CommandPrefix)
	what := differentParts(v)
	if !command && v.text("part") == "program" {
		what = "different agent versions or programs"
	}
	return "nodes have " + what + " for action " + action + ": " + v.first("groups", v.number("count"), "; ", func(group values) string {
		return group.text("digest") + " on " + group.names("nodes", group.number("count"))
	})
}

func ranDifferentlyText(v values) string {
	return "step " + v.text("step") + " of stage " + v.text("stage") + " ran " + differentParts(v) + ": " +
		v.text("digest") + " on " + v.text("node") + ", " + v.text("other_digest") + " on " + v.text("other_node")
}
