package text

// retiredExplainers has a line for each code that nothing produces any more, but that stored runs and backups can still have.
func retiredExplainers() map[string]explainer {
	return map[string]explainer{
		"no_copies":          parts("stage {stage} sets min_healthy_copies, but no node reported shards", "", ""),
		"hides_apt_failures": parts("the agent of node {node} reported success even if apt failed", "", ""),
		"old_defaults":       parts("playbook {playbook} revision {revision} had less safe defaults", "", ""),
	}
}
