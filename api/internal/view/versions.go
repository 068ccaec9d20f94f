package view

import (
	"regexp"
	"strings"

	"github.com/replicante-io/playbooks/record"
)

// Datastore returns the name of a node's datastore, or "" if its agent has no driver. Versions are comparable only within the same
// datastore.
func Datastore(n *record.Node) string {
	if n.Upkeep == nil || n.Upkeep.Driver == "" {
		return ""
	}
	if flavor, _ := n.Attributes["flavor"].(string); flavor != "" { // one driver serves MySQL and MariaDB
		return record.CleanText(flavor, record.MaxName)
	}
	return n.Upkeep.Driver
}

var leadingNumbers = regexp.MustCompile(`^\d+(\.\d+)*`)

// numbers returns the numeric prefix of a version, such as 7.0.15 for v7.0.15-rc1. It returns "" if there is none.
func numbers(version string) string {
	return leadingNumbers.FindString(strings.TrimPrefix(version, "v"))
}

// Older reports whether one datastore version is older than another. It compares only the numeric prefixes, so a version without
// numbers is neither older nor newer. 7.0 is not older than 7.0.15, because it may be short for 7.0.15.
func Older(version, than string) bool {
	own, other := numbers(version), numbers(than)
	return own != "" && !strings.HasPrefix(other+".", own+".") && record.CompareIDs(own, other) < 0
}

// Newest maps each datastore to the newest version seen so far.
type Newest map[string]string

// Add records a version if it is the newest so far for its datastore.
func (newest Newest) Add(datastore, version string) {
	own, known := numbers(version), numbers(newest[datastore])
	if own != "" && record.CompareIDs(own, known) > 0 {
		newest[datastore] = version
	}
}
