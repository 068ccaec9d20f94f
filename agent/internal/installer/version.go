package installer

import (
	"regexp"
	"slices"
	"strings"
)

var leadingNumbers = regexp.MustCompile(`^(?:\d+:|v)?(\d+(?:\.\d+)*)`)

// numbers returns the leading numbers of a version, without its epoch. For 5:7.0.15-1~deb12u1 they are 7, 0 and 15.
func numbers(version string) []string {
	if match := leadingNumbers.FindStringSubmatch(version); match != nil {
		return strings.Split(match[1], ".")
	}
	return nil
}

// IsVersion reports whether a full package version matches a version from a user or a datastore. That version may be abbreviated:
// examples are 7.0.15, 7.0 and 5:7.0.15-1.
func IsVersion(full, named string) bool {
	own, wanted := numbers(full), numbers(named)
	if _, revision, packaged := strings.Cut(named, "-"); packaged && revision != "" && revision[0] >= '0' && revision[0] <= '9' {
		return full == named || strings.HasSuffix(full, ":"+named)
	}
	return len(wanted) > 0 && len(own) >= len(wanted) && slices.Equal(own[:len(wanted)], wanted)
}

// sameSeries reports whether a change stays within its release series. The series of 7.0.15 is 7.0, and the series of 15.8 is 15.
// Debian's *-common packages have a plain counter as their version, so they always pass. For the operating system, only the first
// number counts. That is also true for OpenSearch, whose minor releases are its ordinary updates.
func sameSeries(c Change, ofSystem bool) bool {
	from, to := numbers(c.From), numbers(c.To)
	length := max(1, min(len(from), len(to), 3)-1)
	if ofSystem || c.Package == openSearch {
		length = 1
	}
	return len(from) == 0 || len(to) == 0 || len(from) == 1 && strings.HasSuffix(c.Package, "-common") || slices.Equal(from[:length], to[:length])
}
