package text

import (
	"slices"
	"strings"

	"github.com/replicante-io/playbooks/record"
)

// caveatText describes a caveat of some nodes. What stands before and after the nodes depends on its code.
func caveatText(before, after string) func(values) string {
	return func(v values) string {
		nodes := "node " + v.or("node", v.text("next"))
		if v.number("count") > 1 {
			nodes += " (also " + v.names("others", v.number("count")-1) + ")"
		}
		return before + nodes + after + ": " + v.text("why")
	}
}

// caveatRejection says why a caveat refuses a start, and how to get past it.
func caveatRejection(e *record.RejectedError) string {
	text := Error(&record.Error{Code: e.Code, Data: e.Data}) + "; nothing was started"
	if e.Code == record.CodeUnsupported {
		return text
	}
	return text + ", unless the rule " + e.Code + " is overridden"
}

// notAllowedText is the text of unknown_action if all those actions are built-in ones, and otherwise "".
func notAllowedText(v values) string {
	var words []string
	var first values
	unknown, _ := v["unknown"].([]any)
	for _, item := range unknown {
		one, _ := item.(map[string]any)
		action := values(one).text("action")
		word := record.AllowedBy[action]
		switch {
		case word == "":
			return ""
		case action == record.ActionHandOver && len(unknown) > 1: // each of the others brings it
		case first == nil:
			first, words = one, []string{word}
		case !slices.Contains(words, word):
			words = append(words, word)
		}
	}
	if first == nil {
		return ""
	}
	if old := v.list("too_old", "and"); old != "" {
		return "in cluster " + v.text("cluster") + ", repliagent is too old for built-in actions on " + old +
			"; nothing was started: upgrade the agents, and then add " + strings.Join(words, " and ") + " to datastore.allow in their configuration"
	}
	return "in cluster " + v.text("cluster") + ", the agents of " + first.names("nodes", first.number("count")) + " do not allow " + strings.Join(words, " or ") +
		"; nothing was started: add " + strings.Join(words, " and ") + " to datastore.allow in their configuration, and restart them"
}
