// Package series tests upgrades to another release series on booted machines. It wraps the real programs in packages, and follows
// docs/tasks/upgrade-series.md.
package series
