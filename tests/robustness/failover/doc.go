// Package failover tests an installation with several replicas while one component is killed, frozen, disconnected or restored from
// a backup. Each test injects one kind of fault into the real programs. Package robustness combines the faults at random.
package failover
