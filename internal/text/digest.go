package text

import (
	"path"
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
	if record.AllowedBy[action] != "" {
		action = path.Base(action)
	}
	if !command && v.text("part") == "program" {
		return action, "different agent versions or programs"
	}
	return action, differentParts(v)
}

// whatDiffers says where to look for a difference. Agents send only hashes, because a command line may hold a secret.
func whatDiffers(v values) string {
	const keys = "the command line (apart from its paths), user, timeout, effect, daemon, read_only or args"
	switch {
	case v.text("part") == "program":
		return "Scripts and programs are compared by their content, not by their folder."
	case record.AllowedBy[v.text("action")] != "":
		return "In the agents' files, compare the actions that the datastore section names. One is missing, or differs in " + keys + "."
	}
	return "In the agents' files, the action differs in " + keys + "."
}
