// Package campaign is the engine of a campaign: a run whose nodes are clusters, and whose work is to start a child run in each.
//
// Like package policy it uses no clock, network, log or store, and it changes its records through a ledger. Apply returns one commit, and
// the orders to carry out once that is stored. Orders follow from the records, so a new leader gives them again.
//
// These rules hold for any order of inputs:
//
//   - The id of a child is stored before the child is created. A cluster gets another child only after the last one has ended.
//   - A child starts or is retried only while the campaign runs, all stages are within their budgets, at_once has room, no finished cluster
//     is worse than its child left it, and the cluster could begin it at once.
//   - A cluster that is done with a stage is not taken by that stage again.
//
// Package policy could take a cluster for a node and a child for an action, but would need too many special cases. A campaign does not wait
// for a whole batch, and passes over a cluster that cannot begin. Its children take weeks, are never lost, count as failed while they wait for a
// person, and are continued by a retry or repaired by people. It is not queued, locks no node and asks no agent.
//
// Children get their FinishTS only when the campaign has ended, because a retry needs them however long it takes.
package campaign
