package installer

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"slices"

	"github.com/replicante-io/playbooks/agent/internal/machine"
)

// OpenSearch does not start with a plugin that was built for another version. Its package replaces only the plugins that it contains.
const (
	openSearch = "opensearch"
	pluginsDir = "/usr/share/opensearch/plugins"
)

// pluginNeeds matches the version of OpenSearch in a plugin's descriptor. A tilde also allows other patch releases, and a caret other
// minor releases. A range in brackets does not match, so such a plugin refuses no upgrade.
var pluginNeeds = regexp.MustCompile(`(?m)^(?:opensearch\.version|dependencies)\s*=[^\d\[(\n]*?([~^]?)(\d+\.\d+\.\d+)`)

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
		path := filepath.Join(dir, plugin.Name(), "plugin-descriptor.properties")
		descriptor, _, _ := machine.ReadFile(path) // an entry without a descriptor is no plugin
		if pluginFits(descriptor, plan.Changes[at].To) {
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

func pluginFits(descriptor []byte, version string) bool {
	match := pluginNeeds.FindSubmatch(descriptor)
	if match == nil {
		return true
	}
	fixed, has := map[string]int{"": 3, "~": 2, "^": 1}[string(match[1])], numbers(version)
	return len(has) < fixed || slices.Equal(has[:fixed], numbers(string(match[2]))[:fixed])
}
