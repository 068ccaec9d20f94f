package wire

import "strings"

// FeatureArgsPrefix marks the commands that declare arguments. For each such command, the agent lists this prefix plus the command's
// name among its kinds. When a run starts, the control plane fetches declarations only for these commands.
const FeatureArgsPrefix = "feature.agent.replicante.io/args/"

// KindWithArgs converts a feature that starts with FeatureArgsPrefix to the kind of its action. It returns false for other features.
func KindWithArgs(feature string) (string, bool) {
	if name, found := strings.CutPrefix(feature, FeatureArgsPrefix); found {
		return KindExternalPrefix + name, true
	}
	return "", false
}

// Argument declares the allowed values of a command-line argument. A value must be one of Choices, or fully match Pattern.
type Argument struct {
	Choices []string `json:"choices,omitempty"`
	Pattern string   `json:"pattern,omitempty"`
}
