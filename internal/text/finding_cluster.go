package text

import "github.com/replicante-io/playbooks/record"

// clusterFinding holds the texts for one kind of a cluster's findings. The summary fits into a table. The headline and the cause are
// templates; see findingValues. The other fields are those of the type finding. An agent's own advice replaces the advice here.
// The findings in byCause have only the advice of their cause; theirs here is for the list by code.
type clusterFinding struct {
	summary, headline, cause string
	one, many, advice        string
}

const (
	renewDatastore = "Write a new certificate over the server's file. Then make the server load it, for example with: replictl run start builtin.restart -c CLUSTER"
	seeDoctor      = "To see the cause and the next step: replictl doctor -c CLUSTER"
	removeObstacle = "Remove the cause before the next restart. To see what a run would do: replictl plan builtin.restart -c CLUSTER"
)

var clusterFindings = map[record.FindingCode]clusterFinding{
	record.FindingShardSplit: {"shard is split", "{Shard} is split", "",
		"a shard is split, so its copies diverge", "%d shards are split, so their copies diverge",
		"Send all clients to one side. To see the repair: replictl doctor -c CLUSTER"},
	record.FindingWritesDown: {"writes are down", "{Writes} {AreDown}", "{cause}",
		"a shard takes no writes", "%d shards take no writes", seeDoctor},
	record.FindingServerDown: {"server is down", "{Servers} {Is} {Down}", "{cause}",
		"a server is down", "%d servers are down", seeDoctor},
	record.FindingNoFailover: {"no failover", "{Shard} could not fail over", "{cause}",
		"a shard could not fail over", "%d shards could not fail over", seeDoctor},
	record.FindingLeftPaused: {"failover left paused", "the automatic failover is still paused on {Nodes}", "{cause}",
		"the automatic failover is still paused on a node", "the automatic failover is still paused on %d nodes", seeDoctor},
	record.FindingReplicaTooOld: {"replica is too old", "{Nodes} {Is} of an earlier release series than {Its} primary", "{cause}",
		"a replica is too old for its primary", "%d replicas are too old for their primaries", "Upgrade the replica, because a full sync may leave it empty."},
	record.FindingMixedSeries: {"mixed release series", "an upgrade is unfinished on {Nodes}", "{runs} runs there, and {newest} on {other}",
		"a node runs an earlier release series than others", "%d nodes run earlier release series than others",
		"Finish the upgrade, as docs/tasks/upgrade-series.md describes. The makers support mixed series only during an upgrade."},
	record.FindingNotFinalized: {"upgrade not finalized", "the last upgrade is not finalized", "the servers run {runs}, and {setting} is {value}",
		"an upgrade is not finalized", "%d upgrades are not finalized", seeDoctor},
	record.FindingHoldOverdue: {"hold is overdue", "the hold of {Nodes} is overdue, and blocks the cluster", "{Hold}",
		"a hold is overdue, and blocks its cluster", "%d holds are overdue, and block their clusters",
		"Look at the node, and do what the hold says. Nothing frees it by itself."},
	record.FindingNodeCertEnded: {"agent certificate expired", "the agent's certificate on {Nodes} has expired", "it expired at {not_after}",
		"the certificate of a node has expired", "the certificates of %d nodes have expired",
		"To replace it, " + replaceCertificate + ". If the node is gone for good: replictl node forget NODE -c CLUSTER"},
	record.FindingNodeUnreachable: {"unreachable", "{Nodes} {Is} unreachable", "{cause}",
		"a node is unreachable", "%d nodes are unreachable",
		"Run systemctl status 'repliagent*' on the node. If it is gone for good: replictl node forget NODE -c CLUSTER"},
	record.FindingDatastoreCertEnded: {"certificate expired", "the datastore's certificate on {Nodes} has expired", "{Certificate} expired at {not_after}",
		"the certificate of a datastore has expired", "%d certificates of datastores have expired", renewDatastore},
	record.FindingBadStart: {"would not start well", "{Nodes} would not {Start}", "{cause}",
		"a server would not come back well from a restart", "%d servers would not come back well from a restart",
		"Correct the server's settings now, because a crash or a power cut restarts it too."},
	record.FindingBadBoot: {"would reboot badly", "{Nodes} might not start after a reboot", "{cause}",
		"a server would not come back well from a reboot", "%d servers would not come back well from a reboot",
		"Repair that now, because a power cut reboots the machine too."},
	record.FindingNodeUnhealthy: {"not healthy", "{Nodes} {Is} not healthy", "{Status}",
		"a node is not healthy", "%d nodes are not healthy", seeDoctor},
	record.FindingDatastoreCertEnds: {"certificate expires", "the datastore's certificate on {Nodes} expires {Soon}", "{Certificate} expires at {not_after}",
		"the certificate of a datastore expires soon", "%d certificates of datastores expire soon", renewDatastore},
	record.FindingNodeCertEnds: {"agent certificate expires", "the agent's certificate on {Nodes} expires {Soon}", "it expires at {not_after}",
		"the certificate of a node expires soon", "the certificates of %d nodes expire soon",
		"The agent should have renewed it. Check that it runs, reaches a replicore process and may write tls.cert_file; its log says why it fails."},
	record.FindingRestartRefused: {"restart would be refused", "a restart of {Nodes} would be refused", "{cause}",
		"the restart of a node would be refused", "the restarts of %d nodes would be refused", removeObstacle},
	record.FindingRestartWaits: {"restart would wait", "a restart of {Nodes} would wait", "{cause}",
		"the restart of a node would wait", "the restarts of %d nodes would wait", removeObstacle},
	record.FindingRestartRisky: {"restart is risky", "a restart or a failover is risky for {Nodes}", "{cause}",
		"a restart or a failover is risky for a node", "a restart or a failover is risky for %d nodes", removeObstacle},
	record.FindingHoldRefused: {"hold was refused", "{Nodes} did not get a hold for {holder}, so that work was not done", "{cause}",
		"a node did not get its own hold", "%d nodes did not get their own holds",
		"Remove the cause, and repeat the work. The next hold that the node gets ends this finding, such as repliagent hold -- true."},
	record.FindingNodeWarns: {"reports a problem", "{Nodes} {Has} reported a problem", "{cause}",
		"a healthy node reports a problem", "%d healthy nodes report problems",
		"Do what it says. The log of its agent has more."},
	record.FindingUnfinishedPackages: {"unfinished packages", "{Nodes} {Has} an unfinished installation of packages", "{cause}",
		"a node has an unfinished installation of packages", "%d nodes have unfinished installations of packages",
		"Run dpkg --configure -a and apt-get -f install there. With dnf, reinstall the package or run dnf remove --duplicates. " +
			"That can restart the datastore, so take one node at a time."},
	record.FindingNodeForeign: {"in another datastore", "{Nodes} {Is} in another datastore than the rest of the cluster", "{Foreign}",
		"a node is a member of another datastore than the rest of its cluster",
		"%d nodes are members of other datastores than the rest of their clusters",
		"Check datastore.address and node.cluster in the agent's file. To keep runs away from it meanwhile: replictl node disable NODE -c CLUSTER"},
	record.FindingMemberWithoutAgent: {"members without an agent", "the datastore has members without an agent, which runs leave out", "{Members}",
		"a datastore has members without an agent, which runs leave out",
		"%d datastores have members without an agent, which runs leave out",
		"Run replictl node invite -c CLUSTER, and then the repliagent join that it prints on each member. Remove members that are gone from the datastore."},
	record.FindingNodeWithoutHealth: {"health unknown", "{Nodes} {Has} neither a driver nor a probe, so runs cannot check any health there", "",
		"a node has neither a driver nor a probe, so runs cannot tell whether it is healthy",
		"%d nodes have neither a driver nor a probe, so runs cannot tell whether they are healthy",
		"Add datastore or probe to the agent's file, and restart the agent."},
	record.FindingAgentTooOld: {"agent too old", "{Nodes} {Has} an agent that is too old for new work", "the agent has {version}",
		"an agent is too old for new work", "%d agents are too old for new work", upgradeAgent},
	record.FindingAgentVersion: {"other agent version", "{Nodes} {Has} an agent of another version", "the agent has {version}, and the leader has {replica_version}",
		"an agent has another version than the leader", "%d agents have another version than the leader",
		"Upgrade the replicore processes first, if you have not. Then upgrade the package replicante-agent, and run systemctl restart repliagent."},
	record.FindingNodeDisabled: {"disabled", "{Nodes} {Is} disabled, and left out of runs", "{cause}",
		"a node is disabled, so runs leave it out", "%d nodes are disabled, so runs leave them out",
		"If its key may have been copied, join it again with replictl node invite -c CLUSTER --node NODE. Otherwise run replictl node enable NODE -c CLUSTER. " +
			"If it does not belong there, stop its agent and run replictl node forget NODE -c CLUSTER."},
	record.FindingNodeTwice: {"claimed twice", "{Nodes} {Is} claimed by two agents", "the one on {Machine} is refused",
		"two agents want to be one node", "%d nodes are each claimed by two agents",
		"Stop the agent that is refused, or give it another node id. Its machine may be a clone."},
	record.FindingRestartChanges: {"restart changes settings", "a restart would change {Settings} on {Nodes}", "",
		"a restart would change the settings of a node", "a restart would change the settings of %d nodes",
		"To see the changes: replictl node get NODE -c CLUSTER"},
	record.FindingRestartCaveat: {"restart needs care", "a restart or a reboot of {Nodes} needs care", "{cause}",
		"a restart or a reboot of a node needs care", "restarts or reboots of %d nodes need care", "If that is intended, there is nothing to do."},
	record.FindingSeveralDatastores: {"several datastores", "the cluster has several datastores", "there are {count}; for example, {node} and {other} are in different ones",
		"a cluster has several datastores", "%d clusters each have several datastores",
		"If that is not intended, give each datastore its own cluster."},
}

var byCause = []record.FindingCode{record.FindingWritesDown, record.FindingServerDown, record.FindingNoFailover, record.FindingNodeUnhealthy}

// consequences has what a headline and a summary say of the findings that their finding explains. The first that applies counts.
var consequences = []struct {
	code              record.FindingCode
	headline, summary string
}{
	{record.FindingWritesDown, "{Writes} {AreDown}", "writes are down"},
	{record.FindingNoFailover, "{Shard} could not fail over", "no failover"},
}
