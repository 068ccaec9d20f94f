package opensearch

import (
	"path/filepath"
	"regexp"
	"slices"

	"github.com/replicante-io/playbooks/internal/agent/machine"
	"github.com/replicante-io/playbooks/internal/release"
)

// A server does not start with a plugin that was built for another version.

const pluginDescriptor = "plugin-descriptor.properties"

// pluginNeeds matches the server's version in a plugin's descriptor. A tilde also allows other patch releases, and a caret other minor
// releases. A range in brackets does not match, so such a plugin refuses no upgrade.
var pluginNeeds = regexp.MustCompile(`(?m)^(?:(?:open|elastic)search\.version|dependencies)\s*=[^\d\[(\n]*?([~^]?)(\d{1,9}\.\d{1,9}\.\d{1,9})`)

// unfitPackaged implements driver.Kind.UnfitPlugins.
func unfitPackaged(name, version string) ([]string, error) {
	if name != productOf(release.Plain(version)).id {
		return nil, nil
	}
	return unfitPlugins(machine.System(), filepath.Join("/usr/share", name, "plugins"), version)
}

// unfitPlugins returns the descriptors of the plugins in a directory with which a version would not start, sorted.
func unfitPlugins(view machine.View, dir, version string) (paths []string, err error) {
	const maxPlugins = 200
	names, err := view.Names(dir, maxPlugins)
	if view.Missing(dir) {
		return nil, nil
	}
	for _, name := range slices.Sorted(slices.Values(names)) {
		path := filepath.Join(dir, name, pluginDescriptor)
		descriptor, _, _ := view.ReadFile(path) // an entry without a descriptor is no plugin
		if !pluginFits(descriptor, version) {
			paths = append(paths, path)
		}
	}
	return paths, err
}

func pluginFits(descriptor []byte, version string) bool {
	match := pluginNeeds.FindSubmatch(descriptor)
	if match == nil {
		return true
	}
	fixed, has := map[string]int{"": 3, "~": 2, "^": 1}[string(match[1])], release.Numbers(version)
	return len(has) < fixed || slices.Equal(has[:fixed], release.Numbers(string(match[2]))[:fixed])
}
