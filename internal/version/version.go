// Package version names the build of the programs.
package version

import (
	"runtime/debug"
	"strings"
)

// number is set at link time in a release build: -X github.com/replicante-io/playbooks/internal/version.number=1.2.3
var number string

// Text returns the release version. In other builds, it returns the module version that the Go toolchain recorded.
func Text() string {
	if number != "" {
		return number
	}
	if info, ok := debug.ReadBuildInfo(); ok && info.Main.Version != "" {
		return strings.Trim(info.Main.Version, "()")
	}
	return "devel"
}
