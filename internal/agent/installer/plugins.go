package installer

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"

	"github.com/replicante-io/playbooks/internal/agent/machine"
	"github.com/replicante-io/playbooks/internal/release"
)

// OpenSearch does not start with a plugin that was built for another version. Its package replaces only the plugins that it contains.
const (
	openSearch = "opensearch"
	pluginsDir = "/usr/share/opensearch/plugins"
)

// checkPlugins refuses a plan that would leave OpenSearch with a plugin for another version. The function ownerOf() returns the package
// that has a file, or "".
func checkPlugins(plan Plan, dir string, ownerOf func(string) (string, error)) error {
	changeOf := func(name string) int {
		return slices.IndexFunc(plan.Changes, func(c Change) bool { return c.Package == name })
	}
	at := changeOf(openSearch)
	if at < 0 {
		return nil
	}
	plugins, err := os.ReadDir(dir)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return fmt.Errorf("list OpenSearch's plugins: %w", err)
	}
	var outdated []string
	for _, plugin := range plugins {
		path := filepath.Join(dir, plugin.Name(), release.PluginDescriptor)
		descriptor, _, _ := machine.ReadFile(path) // an entry without a descriptor is no plugin
		if release.PluginFits(descriptor, plan.Changes[at].To) {
			continue
		}
		owner, err := ownerOf(path)
		if err != nil {
			return err
		}
		if changeOf(owner) < 0 {
			outdated = append(outdated, plugin.Name())
		}
	}
	if len(outdated) > 0 {
		return fmt.Errorf("OpenSearch would not start after %s, because these added plugins fit only another version: %s. Nothing was installed. "+
			"Name an action in datastore.replace.upgrade that installs the package, and then removes and installs each plugin with opensearch-plugin",
			plan.Changes[at], machine.Some(outdated))
	}
	return nil
}
