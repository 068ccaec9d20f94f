package api

import "strings"

// subsetText says to which nodes a run was restricted.
func subsetText(v values) string {
	var to []string
	if v.number("named") > 0 {
		to = append(to, plural(v.number("named"), "node")+" that the start named")
	}
	if v.text("where") != "" {
		to = append(to, "those where "+v.text("where"))
	}
	text := "the run was started for " + strings.Join(to, ", of ")
	if v.text("error") != "" {
		text += ", which cannot be decided about this node: " + v.text("error") + statusText(v)
	}
	return text
}

func statusText(v values) string {
	if v.text("status") == "" || v.text("status") == "HEALTHY" {
		return ""
	}
	return " (it is " + v.text("status") + optional(": ", v.text("status_reason")) + ")"
}

// undecidedNodesText names the nodes about which the where of a start cannot decide.
func undecidedNodesText(v values) string {
	text := v.first("undecided", v.number("count"), "; ", func(node values) string {
		return "node " + node.text("node") + ": " + node.text("error") + statusText(node)
	})
	return "where cannot decide about " + plural(v.number("count"), "node") + " of cluster " + v.text("cluster") + ": " + text +
		"; nothing was started: try again once they report it, or write what holds without it, such as has(node.role) && node.role == \"PRIMARY\""
}

// unknownNodesText names nodes that a cluster does not have.
func unknownNodesText(v values) string {
	return "cluster " + v.text("cluster") + " has no node " + v.names("nodes", v.number("count")) + "; nothing was started" + didYouMean(v.text("meant"))
}

func noneSelectedText(v values) string {
	text := "none of the " + plural(v.number("of"), "node") + " of cluster " + v.text("cluster") + " is selected"
	return text + optional(" by where ", v.text("where")) + "; nothing was started"
}
