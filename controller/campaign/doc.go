// Package campaign is the engine of a campaign: a run whose nodes are clusters, and whose work is to start a child run in each.
//
// Like package policy it uses no clock, network, log or store, and it changes its records through a ledger. Apply returns one
// commit, and the orders to carry out once the commit is stored. Orders are derived from the records, so a new leader repeats them.
//
// These rules hold for any order of inputs:
//
//   - The id of a child is stored before the child is created. A cluster gets another child only after the last one has ended.
//   - A child starts or is retried only if the campaign is running, all stages are within max_failures, and at_once has room.
//     In addition, no finished cluster may have become unhealthy, and the child's cluster must be able to begin immediately.
//   - A cluster never repeats a stage that it has completed.
//
// Package policy could treat a cluster as a node and a child as an action, but that would need too many special cases. A campaign
// does not wait for a whole batch, and skips over a cluster that cannot begin. It is not queued, locks no nodes and calls no agents.
// Unlike actions, children can take weeks, are never lost, and count as failed while they wait for an operator. A retry continues
// them, and operators can repair them.
//
// Children get their FinishTS only when the campaign has ended, so that they cannot expire while a retry may still need them.
package campaign
