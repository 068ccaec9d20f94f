// Package upgrade replaces the programs of a whole installation by those of another version, and back, while a run is under way.
//
// `make upgrade-test` runs it. It builds the earlier versions from the history of this clone.
package upgrade
