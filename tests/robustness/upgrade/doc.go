// Package upgrade tests upgrading and downgrading a whole installation during a run.
//
// `make upgrade-test` runs it. It builds the previous release from the history of this clone.
package upgrade
