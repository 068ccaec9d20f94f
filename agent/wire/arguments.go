package wire

import "strings"

// FeatureArgsPrefix and the name of a command are reported among the kinds if that command declares arguments. Only then does a start ask
// the agent for the declarations.
const FeatureArgsPrefix = "feature.agent.replicante.io/args/"

// KindWithArgs returns the kind of action that a feature with FeatureArgsPrefix is about. It returns false for anything else.
func KindWithArgs(feature string) (string, bool) {
	if name, found := strings.CutPrefix(feature, FeatureArgsPrefix); found {
		return KindExternalPrefix + name, true
	}
	return "", false
}

// Argument declares the values that a command takes in its command line: one of Choices, or what Pattern matches as a whole.
type Argument struct {
	Choices []string `json:"choices,omitempty"`
	Pattern string   `json:"pattern,omitempty"`
}
