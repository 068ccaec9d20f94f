package main

import (
	"fmt"
	"slices"
	"strings"

	"github.com/replicante-io/playbooks/api/client"
	"github.com/replicante-io/playbooks/record"
)

// warn prints warnings beside the output.
func (t *tool) warn(warnings []record.Error) {
	for _, w := range warnings {
		if !slices.Contains(t.warned, w.Message) {
			t.warned = append(t.warned, w.Message)
			t.noteWrapped("warning: " + w.Message)
		}
	}
}

// warnOf prints beside the output what is probably wrong with documents that are accepted, and what follows from today's defaults where a playbook
// had earlier ones. Other formats than the table have it in them.
func (t *tool) warnOf(items []client.Applied) {
	if t.format != "table" {
		return
	}
	for _, item := range items {
		for _, w := range item.Warnings {
			w.Message = "warning: " + w.Message
			t.noteWrapped(record.Problem(w).String())
		}
		if item.TextChanged {
			t.noteWrapped(fmt.Sprintf("%s %s: only comments or layout differ; revision %d has the new text", strings.ToLower(item.Kind), item.Name, item.Revision))
		}
		if len(item.Gained) > 0 {
			t.noteWrapped(fmt.Sprintf("playbook %s revision %d has the current defaults, so this no longer applies:", item.Name, item.Revision))
		}
		for _, was := range item.Gained {
			t.noteWrapped("  " + was.Message)
		}
	}
}
