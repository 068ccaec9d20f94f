package patroni

import (
	"path/filepath"
	"slices"
	"strings"

	"github.com/replicante-io/playbooks/internal/agent/driver/flatyaml"
	"github.com/replicante-io/playbooks/internal/agent/machine"
)

// otherStores are the sections of Patroni's configuration that choose another store for the leader's key than etcd.
var otherStores = []string{"consul", "zookeeper", "exhibitor", "kubernetes", "raft"}

// dependsOn implements driver.Kind.DependsOn. It assumes etcd unless the configuration shows another store.
func dependsOn(pid int) string {
	environment, _ := machine.Environment(pid) // a process that cannot be read shows no other store
	texts := []string{environment["PATRONI_CONFIGURATION"]}
	args, _ := machine.CommandLine(pid)
	view, err := machine.ViewOf(pid)
	if at := slices.IndexFunc(args, isConfigFile); at >= 0 && err == nil {
		path := args[at]
		if !filepath.IsAbs(path) {
			path = filepath.Join(machine.WorkingDirectory(pid), path)
		}
		text, _, _ := view.ReadFile(path)
		texts = append(texts, string(text))
	}
	var settings []string
	for name := range environment {
		if name, ofPatroni := strings.CutPrefix(name, "PATRONI_"); ofPatroni {
			settings = append(settings, strings.ToLower(name))
		}
	}
	for _, text := range texts {
		values, _ := flatyaml.Parse("", []byte(text))
		for name := range values {
			settings = append(settings, name)
		}
	}
	for _, name := range settings {
		if slices.ContainsFunc(otherStores, func(store string) bool { return strings.HasPrefix(name, store) }) {
			return ""
		}
	}
	return "etcd"
}
