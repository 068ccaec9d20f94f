package release

import (
	"regexp"
	"slices"
)

// pluginNeeds matches the version of OpenSearch in a plugin's descriptor. A tilde also allows other patch releases, and a caret other
// minor releases. A range in brackets does not match, so such a plugin refuses no upgrade.
var pluginNeeds = regexp.MustCompile(`(?m)^(?:opensearch\.version|dependencies)\s*=[^\d\[(\n]*?([~^]?)(\d{1,9}\.\d{1,9}\.\d{1,9})`)

// PluginDescriptor is the name of the file that describes a plugin of OpenSearch.
const PluginDescriptor = "plugin-descriptor.properties"

// PluginFits reports whether a version of OpenSearch may start with a plugin, given the text of its descriptor.
func PluginFits(descriptor []byte, version string) bool {
	match := pluginNeeds.FindSubmatch(descriptor)
	if match == nil {
		return true
	}
	fixed, has := map[string]int{"": 3, "~": 2, "^": 1}[string(match[1])], Numbers(version)
	return len(has) < fixed || slices.Equal(has[:fixed], Numbers(string(match[2]))[:fixed])
}
