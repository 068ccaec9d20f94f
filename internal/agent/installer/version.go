package installer

import (
	"strings"

	"github.com/replicante-io/playbooks/internal/release"
)

// IsVersion reports whether a full package version matches a version from a user or a datastore. That version may be abbreviated:
// examples are 7.0.15, 7.0 and 5:7.0.15-1.
func IsVersion(full, named string) bool {
	if _, revision, packaged := strings.Cut(named, "-"); packaged && revision != "" && revision[0] >= '0' && revision[0] <= '9' {
		return full == named || strings.HasSuffix(full, ":"+named)
	}
	return release.Matches(full, named)
}

// InSeries reports whether a change stays within its release series. Debian's *-common packages have a plain counter as their version,
// so they always do.
func (c Change) InSeries() bool {
	from := release.OfPackage(c.Package, c.From)
	return len(release.Numbers(c.From)) == 1 && strings.HasSuffix(c.Package, "-common") || from.Series() == "" || release.Plain(c.To) == "" ||
		release.Matches(c.To, from.Series())
}

// keepsSystem reports whether a change of the operating system's own package stays within its release.
func (c Change) keepsSystem() bool {
	from, to := release.Numbers(c.From), release.Numbers(c.To)
	return len(from) == 0 || len(to) == 0 || from[0] == to[0]
}
