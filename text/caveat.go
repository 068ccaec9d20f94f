package text

import (
	"slices"
	"strings"

	"github.com/replicante-io/playbooks/record"
)

// caveatText returns the message function for a caveat. The two arguments are the texts that precede and follow the names of the
// affected nodes.
func caveatText(before, after string) func(values) string {
	return func(v values) string {
		nodes := "node " + v.or("node", v.text("next"))
		if v.number("count") > 1 {
			nodes += " (also " + v.names("others", v.number("count")-1) + ")"
		}
		return before + nodes + after + ": " + v.text("why")
	}
}

// caveatRejection says which caveat prevents a start, and how to override it.
func caveatRejection(e *record.RejectedError) string {
	text := Error(&record.Error{Code: e.Code, Data: e.Data}) + "; nothing was started"
	if e.Code == record.CodeUnsupported {
		return text
	}
	return text + ", unless the rule " + e.Code + " is overridden"
}

// notAllowed returns the first unknown action. It also returns the entries of datastore.allow that would enable all unknown actions.
// It returns nil if any of the actions is not built in.
func notAllowed(v values) (first values, words []string) {
	unknown := v.objects("unknown")
	for _, item := range unknown {
		action := item.text("action")
		word := record.AllowedBy[action]
		switch {
		case word == "":
			return nil, nil
		case action == record.ActionHandOver && len(unknown) > 1: // allowing any other action also allows the hand-over
		case first == nil:
			first, words = item, []string{word}
		case !slices.Contains(words, word):
			words = append(words, word)
		}
	}
	return first, words
}

// notAllowedText returns the text of unknown_action for built-in actions, and "" for other actions.
func notAllowedText(v values) string {
	first, words := notAllowed(v)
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
