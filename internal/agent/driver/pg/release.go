package pg

import (
	"regexp"

	"github.com/replicante-io/playbooks/internal/agent/driver"
	"github.com/replicante-io/playbooks/internal/release"
)

var versionText = regexp.MustCompile(`postgres \(PostgreSQL\) (\d+(?:\.\d+)*)`)

// ReleaseIn implements driver.Kind.ReleaseIn.
func ReleaseIn(texts []string) release.Release {
	return release.Release{Product: "postgresql", Version: driver.NewestText(texts, versionText)}
}
