package view

import (
	"regexp"
	"strings"

	"github.com/replicante-io/playbooks/record"
)

// Datastore names what a node runs, or is "" if its agent has no driver. Only the versions of one datastore can be compared.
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

// numbers returns the numbers with which a version begins, such as 7.0.15 of v7.0.15-rc1, or "".
func numbers(version string) string {
	return leadingNumbers.FindString(strings.TrimPrefix(version, "v"))
}

// Older reports whether a version of a datastore is older than another one. Only their leading numbers count, so a version without any is
// neither older nor newer. 7.0 is not older than 7.0.15: it may be that one.
func Older(version, than string) bool {
	own, other := numbers(version), numbers(than)
	return own != "" && !strings.HasPrefix(other+".", own+".") && record.CompareIDs(own, other) < 0
}

// Newest has the newest version of each datastore among the nodes that were added.
type Newest map[string]string

// Add counts a version of a datastore.
func (newest Newest) Add(datastore, version string) {
	own, known := numbers(version), numbers(newest[datastore])
	if own != "" && record.CompareIDs(own, known) > 0 {
		newest[datastore] = version
	}
}
