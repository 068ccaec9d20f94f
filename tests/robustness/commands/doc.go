// Package commands tests pause, cancel, retry and rollback, using replictl and real processes. The tests check the logs that the
// agents' commands write.
package commands
