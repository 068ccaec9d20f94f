package wire

import (
	"slices"
	"strings"
)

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

// SecretsLine returns the line of an agent's config file that gives an action the secrets that it has, and those that it needs.
func SecretsLine(given, needed []string) string {
	return "secrets: [" + strings.Join(slices.Compact(slices.Sorted(slices.Values(slices.Concat(given, needed)))), ", ") + "]"
}
