package playbook

import (
	"slices"

	"github.com/replicante-io/playbooks/internal/keys"
	"github.com/replicante-io/playbooks/internal/spelling"
)

// otherNames maps former keys, and keys from other tools, to the keys that the author may have meant. The hint suggests the first
// candidate that is valid in the current mapping.
var otherNames = map[string][]string{
	"sort_by": {"order_by"}, "group_by": {"groups"},
	"serial": {"batch"}, "parallelism": {"batch"}, "parallel": {"batch"}, "batch_size": {"batch"},
	"hosts": {"targets"}, "selector": {"targets"}, "filter": {"targets"}, "where": {"targets"}, "if": {"when", "targets"}, "when": {"targets"},
	"tasks": {"steps", "stages"}, "jobs": {"stages"}, "plays": {"stages"}, "healthcheck": {"health"}, "readiness_probe": {"health"},
	"vars": {"args", "params"}, "variables": {"args", "params"}, "inputs": {"args", "params"}, "parameters": {"args", "params"}, "with": {"args"}, "arguments": {"args"}, "env": {"args"},
	"confirm": {"confirmation"}, "prompt": {"confirmation"}, "retries": {"retry"}, "undo": {"rollback"}, "schedule": {"cron"}, "start": {"from"}, "end": {"to"}, "until": {"to", "wait_for"},
	"wait": {"wait_for"}, "delay": {"sleep"}, "wait_until": {"wait_for"}, "min_copies": {"min_healthy_copies"}, "min_available": {"max_unavailable"}, "minAvailable": {"max_unavailable"},
	"command": {"action"}, "cmd": {"action"}, "run": {"action"}, "shell": {"action"}, "script": {"action"}, "exec": {"action"}, "uses": {"action"},
}

// place pairs a table of keys with the name that messages use for it.
type place struct {
	keys *keys.Mapping
	name string
}

// places returns the mappings whose keys people often mix up.
func places() []place {
	return []place{{playbookKeys, "the document"}, {metadataKeys, "metadata"}, {specKeys, "spec"}, {stageKeys, "a stage"}, {stepKeys, "a step"}, {retryKeys, "retry of a step"},
		{healthKeys, "health of a stage"}}
}

// hint returns what to write instead of an unknown key. If it returns "", the message only lists or suggests known keys.
func hint(table *keys.Mapping, key string) string {
	if table == campaignSpecKeys || table == campaignStageKeys {
		if instead := notForClusters[key]; instead != "" {
			return instead
		}
	}
	names := table.Names()
	for _, suggestion := range otherNames[key] {
		if slices.Contains(names, suggestion) {
			if suggestion == "action" {
				return "a step runs a command of the agent's configuration: write action: <name>"
			}
			return "write " + suggestion
		}
	}
	if spelling.Nearest(key, names) != "" {
		return ""
	}
	places := places()
	at := slices.IndexFunc(places, func(p place) bool { return p.keys == table })
	for _, p := range places {
		if at >= 0 && slices.Contains(p.keys.Names(), key) {
			return key + " is a key of " + p.name + ", not of " + places[at].name + ": check where it is, and its indentation"
		}
	}
	return ""
}
