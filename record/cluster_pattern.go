package record

import (
	"path"
	"strings"
)

// IsPattern reports whether a text can match more than one cluster.
func IsPattern(text string) bool { return strings.ContainsAny(text, "*?") }

// MatchesCluster reports whether one of the patterns is for a cluster: * stands for any characters, ? for one.
func MatchesCluster(patterns []string, cluster string) bool {
	for _, pattern := range patterns {
		if matched, err := path.Match(pattern, cluster); err == nil && matched { // ids of clusters have no slash
			return true
		}
	}
	return false
}
