package apt

import (
	"regexp"
	"slices"
	"strings"
)

var leadingNumbers = regexp.MustCompile(`^(?:\d+:|v)?(\d+(?:\.\d+)*)`)

// numbers returns the numbers with which a version begins, after its epoch: 7, 0 and 15 of 5:7.0.15-1~deb12u1.
func numbers(version string) []string {
	if match := leadingNumbers.FindStringSubmatch(version); match != nil {
		return strings.Split(match[1], ".")
	}
	return nil
}

// IsVersion reports whether a package's version is the one that a person or a datastore names, such as 7.0.15, 7.0 or 5:7.0.15-1.
func IsVersion(full, named string) bool {
	own, wanted := numbers(full), numbers(named)
	if _, revision, packaged := strings.Cut(named, "-"); packaged && revision != "" && revision[0] >= '0' && revision[0] <= '9' {
		return full == named || strings.HasSuffix(full, ":"+named)
	}
	return len(wanted) > 0 && len(own) >= len(wanted) && slices.Equal(own[:len(wanted)], wanted)
}

// sameSeries reports whether a change stays in its release series. That is 7.0 of 7.0.15, and 15 of 15.8. Debian's packages *-common only count up.
func sameSeries(c Change) bool {
	from, to := numbers(c.From), numbers(c.To)
	length := max(1, min(len(from), len(to), 3)-1)
	if c.Package == "base-files" {
		length = 1
	}
	return len(from) == 0 || len(to) == 0 || len(from) == 1 && strings.HasSuffix(c.Package, "-common") || slices.Equal(from[:length], to[:length])
}
