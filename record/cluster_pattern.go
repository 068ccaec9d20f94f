package record

import (
	"path"
	"strings"
)

// IsPattern reports whether a text can match more than one cluster.
func IsPattern(text string) bool { return strings.ContainsAny(text, "*?") }

// MatchesCluster reports whether any pattern matches the cluster. In a pattern, * matches any characters and ? matches one.
func MatchesCluster(patterns []string, cluster string) bool {
	for _, pattern := range patterns {
		if matched, err := path.Match(pattern, cluster); err == nil && matched { // path.Match works because cluster IDs contain no slash
			return true
		}
	}
	return false
}
