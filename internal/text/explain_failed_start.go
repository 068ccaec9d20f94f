package text

// explainPrimaryReplaced says why a run does not start a former primary.
func explainPrimaryReplaced(v values) draft {
	if v.text("primary") == "" {
		return v.headline("the former primary {node} must not start yet").
			cause("Node {silent} does not report its role, so it may have been promoted.", "Node {node} would then start as a second primary.").
			advice("Repair the agent on {silent}, and retry. If you know that its server is no primary, you can disable {silent} instead.").
			command("replictl node disable {silent} -c {cluster} --reason WHY")
	}
	return v.headline("the former primary {node} must not start, because {primary} has been promoted").
		cause("Node {node} would start as a second primary, and the two would not receive each other's writes.").
		advice("Make {node} a replica of {primary} before you start it. That discards the writes that only {node} has, so first copy its data files.",
			"{repair}", "Check that the other replicas follow {primary} too. Then start {node} yourself, and retry the run.")
}

// explainStuckNodes adds the way on to the explanation of a wait that only a person can end.
func explainStuckNodes(d draft, v values) draft {
	if hold := v.object("lost_hold"); hold != nil {
		return hold.headline("node {node} is out of service for a hold that waits for this run").
			cause("The hold began as run {hold_run}, which the store has lost or has ended.", "It cannot end while this run has the node in a batch.").
			advice("Cancel this run. When the holder's work has ended, release the node, and retry this run.").command("replictl run cancel {run}")
	}
	d.data = v.with("Stuck", v.list("needs_person", "and"))
	return d.cause("Waiting will not end this. A person has to repair {Stuck}.").
		advice("The run goes on by itself after the repair. If that needs a restart, cancel the run first.")
}

// leftBehindLines says what a run that has ended leaves behind. The data may be nil.
func leftBehindLines(left values) (lines []string) {
	nodes := func(some values) values { return some.with("Nodes", some.names("nodes", some.number("count"))) }
	if down := nodes(left.object("down")); down.number("count") > 1 {
		lines = down.sentences("Left behind: the servers on {Nodes} are down.")
	} else {
		lines = down.sentences("Left behind: the server on {Nodes} is down.")
	}
	lines = append(lines, nodes(left.object("restarted")).sentences("The run has restarted {Nodes}, and has ended before it had checked the result.")...)
	for _, pending := range left.objects("pending") {
		lines = append(lines, pending.sentences("Left behind for {node}: {what}.")...)
	}
	packages := left.objects("packages")
	for _, p := range packages {
		lines = append(lines, nodes(p).sentences("Installed on {Nodes}: {change}.")...)
	}
	if more := left.number("package_count") - int64(len(packages)); more > 0 {
		lines = append(lines, "The run has replaced "+Plural(more, "more package")+". The output of each node's step lists them.")
	}
	return append(lines, nodes(left.object("by_command")).sentences("Your command may have replaced packages on {Nodes}. Its output says which.")...)
}
