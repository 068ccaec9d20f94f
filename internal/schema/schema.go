// Package schema provides the JSON Schema (draft-07) for each kind of file that an operator writes. Each schema is built from the
// same table of keys as the file's parser.
package schema

import (
	"slices"
	"strings"

	"github.com/replicante-io/playbooks/internal/config"
	"github.com/replicante-io/playbooks/internal/keys"
)

// Kinds are the kinds of files, in the order in which they are listed.
var Kinds = []string{"playbook", "schedule", "freeze", "cluster", "campaign", "replicore", "repliagent"}

// Table returns the table of keys for a kind, or nil if the kind is unknown. Pass playbook.Keys as the second argument.
func Table(kind string, documents func(kind string) *keys.Mapping) *keys.Mapping {
	switch {
	case kind == "replicore":
		return config.CoreKeys()
	case kind == "repliagent":
		return config.AgentKeys()
	case slices.Contains(Kinds, kind):
		return documents(strings.ToUpper(kind[:1]) + kind[1:])
	}
	return nil
}

// JSON returns the JSON Schema for a kind, or nil if the kind is unknown.
func JSON(kind string, documents func(kind string) *keys.Mapping) []byte {
	if table := Table(kind, documents); table != nil {
		return keys.JSONSchema(table)
	}
	return nil
}
