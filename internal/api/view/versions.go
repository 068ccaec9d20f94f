package view

import "github.com/replicante-io/playbooks/internal/release"

// Newest maps each datastore to the newest version seen so far.
type Newest map[string]string

// Add records a version if it is the newest so far for its datastore.
func (newest Newest) Add(datastore, version string) {
	if release.Compare(version, newest[datastore]) > 0 {
		newest[datastore] = version
	}
}
