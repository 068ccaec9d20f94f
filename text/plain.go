package text

import (
	"strings"
	"sync"
)

// Plain rewords the hard-to-read phrases in a message from an agent, the API or a parser. Use it only for text that people read.
// JSON fields such as message and status_reason keep their released text, because scripts may match that text.
func Plain(message string) string { return plainReplacer().Replace(message) }

var plainReplacer = sync.OnceValue(func() *strings.Replacer {
	var pairs []string
	for _, p := range plainPhrases {
		pairs = append(pairs, p.released, p.plain, capitalized(p.released), capitalized(p.plain))
	}
	return strings.NewReplacer(pairs...)
})

// plainPhrases gives the plain wording for phrases of released messages. A message that has not been released needs no row: reword
// it at its source.
//
// A phrase must be long enough not to occur in users' data. It must not span the semicolon before an instruction, because
// ExplainLine splits the message there.
var plainPhrases = []struct{ released, plain string }{
	// Several drivers
	{" cannot be asked: ", " cannot be queried: "},
	{" cannot be asked for its peers", " cannot be queried for its peers"},
	{", and cannot count on ", ", and these members are not ready: "},
	{" is not well: ", " is unhealthy: "},
	{", which the driver does not know", ", which the driver does not support"},
	{", and the driver knows only ", ", and the driver supports only "},
	{"it has not yet applied what its primary had", "it has not yet applied the writes that its primary had"},

	// Built-in actions
	{"the arguments can be even_unknown", "the action accepts only the arguments even_unknown"},
	{"nobody knows whether it is the primary", "the agent cannot tell whether this node is the primary"},
	{"nobody knows whether a stop is safe", "the agent cannot tell whether the node is safe to stop"},
	{"to go on, give even_unknown", "to stop it anyway, set even_unknown"},
	{"after_start is owed, and is tried again", "the after_start action has failed, and will be retried"},
	{"write what is left to do", "save the agent's pending work"},
	{"it is the primary and stops in place, so nothing can be written until it is back",
		"this primary stops without a hand-over, so writes fail until it is back"},
	{"if nothing fails over by itself, write primary: in_place", "if the cluster has no automatic failover, set primary: in_place"},
	{"in its agent's file, or else name an action", "in the agent's configuration, or else name an action"},
	{"its agent may not hand the role over", "its agent is not allowed to hand the role over"},
	{"no other member can take its place", "no other member can become the primary"},
	{"when it last answered, and may still serve", "when it last answered, and may still be serving clients"},
	{"it has just gone down as the primary", "this primary has just gone down"},
	{"it has not returned as the only primary", "the node has restarted, but is not confirmed as the only primary"},
	{"it has not returned as the primary: something else fails over",
		"the node is no longer the primary after its restart: another tool does automatic failover"},
	{"the packages are installed, but it was not restarted", "the packages are installed, but the datastore was not restarted"},
	{"the process is older than ", "the server has not been restarted since the update of "},
	{" was installed after the boot of ", " was installed after the machine booted with kernel "},
	{", which a patch has to leave out", ", which must not be part of a patch"},
	{", which the others get", ", which the run installs on the other nodes"},
	{"nothing on this machine listens there", "no process on this machine listens at that address"},

	// etcd
	{"a learner does not name the other members", "an etcd learner cannot list the other members"},
	{"the agent sees neither its process nor its metrics", "the agent can neither find etcd's process nor read its metrics"},
	{"the driver cannot log in, which needs a quorum", "the driver cannot log in, because a login needs a quorum"},
	{"the other members cannot be asked without a login", "the driver cannot query the other members without a login"},
	{"too few voters are fit for an election", "too few voting members are healthy and caught up to elect a new leader"},

	// Kafka
	{"its user may not describe all topics", "the driver's user lacks the Describe permission on some topics"},
	{"it does not lead its partitions again yet", "the broker has not yet regained the leadership of its partitions"},
	{"without it the controllers have no majority, so no leader of a partition can change",
		"the controllers lose their quorum without this node, so partition leaders cannot be elected"},
	{"this is a controller of a Kafka before 3.7, which does not answer clients",
		"this controller does not answer clients, because its Kafka is older than 3.7"},
	{"this is the controller's listener of a node that is a broker too",
		"the address is the controller listener of a combined broker and controller"},
	{"it is not in sync in ", "the broker is not an in-sync replica of "},

	// MongoDB
	{"it is not in the configuration of its set", "this member is not in the replica set's configuration"},
	{"it has no configuration of a replica set yet", "this member has no replica set configuration yet"},
	{"it is starting, or copying the data of the set", "this member is starting, or doing its initial sync"},
	{"an initial sync would begin again", "a restart would make its initial sync start over"},
	{"without its vote the set has no majority, and so no primary",
		"without this member's vote, the replica set loses its majority and its primary"},
	{"voters that have the data without a delay", "voting members that hold data and are not delayed"},
	{"further behind its primary than its delay of", "behind its primary, on top of its configured delay of"},
	{"no member can take its role", "no other member can become the primary"},
	{"it does not answer as that member of the set", "the server at its address is not the expected member of the replica set"},
	{"it has been elected, and takes no writes yet", "this member has been elected primary, but does not accept writes yet"},
	{"its priority makes it the primary again", "this member will be re-elected primary because of its priority"},
	{"let it stand for election again", "unfreeze the member"},

	// MySQL, MariaDB and Galera
	{"it is the last replica that is well", "this node is the last healthy replica"},
	{"so there may be none that it could join again", "so it may find no cluster to rejoin after a restart"},
	{"somebody has desynced it, perhaps", "the node was desynced, perhaps"},
	{"it does not serve: its state is", "the node does not accept queries: its state is"},
	{"somebody has stopped its replication, or has not started it", "replication was stopped on this replica, or was never started"},
	{"its primary does not answer, so it may have writes", "the primary does not answer, so this replica may have writes"},
	{"the server there has server_id", "the server at that address has server_id"},
	{"it replicates in a ring, or from one, through", "its replication sources form a loop through"},
	{"the driver does not know primary-primary", "the driver does not support primary-primary"},
	{"the driver does not know multi-source", "the driver does not support multi-source"},
	{"the driver knows Galera only on", "the driver supports Galera only on"},
	{"servers above it is a primary", "servers upstream of this replica is a primary"},
	{"it does not say how old the transaction is that it applies", "the replica does not report the age of the transaction that it is applying"},
	{"a node does not say where it serves clients", "a Galera node does not report its client address"},
	{"read the notes about its stop", "read the settings that were saved before the stop"},
	{"has not connected again, and cannot be asked", "has not reconnected, and cannot be queried"},
	{"its primary needs it to acknowledge commits", "the primary needs this replica to acknowledge semi-synchronous commits"},

	// Patroni
	{"it takes no commands with this user, password and certificate",
		"Patroni's REST API rejects commands with the configured user, password and certificate"},
	{" is not one of Patroni", " does not come from Patroni's REST API"},
	{"its Patroni cannot read the state of the cluster from its store", "Patroni cannot read the cluster state from its DCS"},
	{"nobody knows how the other members are", "the status of the other members is unknown"},
	{", and the driver knows 3 and 4", ", and the driver supports only versions 3 and 4"},
	{"the driver does not know its groups", "the driver does not support Citus groups"},
	{"somebody has paused its replay", "WAL replay is paused on this replica"},
	{"no leader serves, so it may have writes", "the cluster has no working leader, so this member may have writes"},
	{"the leader needs it: ", "no other replica is ready to cover for this replica: "},
	{"it is the primary, and does not answer Patroni", "PostgreSQL on this primary does not answer Patroni"},
	{"Patroni does not start it while it is paused", "Patroni does not start it while the cluster is paused"},
	{"a switchover has been asked for, and it is still the primary", "a switchover was requested, but this member is still the primary"},

	// PostgreSQL
	{"commits would wait without it", "commits would block without this standby"},
	{"commits wait while it is down", "commits block while this standby is down"},
	{"it is a standby that takes no connections", "this standby does not accept connections"},
	{"synchronous standbys that they need are connected", "required synchronous standbys are connected"},
	{"is behind or silent, and a shutdown", "is lagging or not responding, and a shutdown"},
	{"standbys are away or behind", "standbys are disconnected or lagging"},
	{"it is the last standby that keeps up; away or behind", "this node is the last standby that is caught up; disconnected or lagging"},
	{"from which it replicates, has another database", "from which it replicates, has a different system identifier"},
	{"it has another database", "it has a different system identifier"},
	{"may take a restart for a failure", "may mistake a restart for a failure"},

	// Redis and Sentinel
	{"its data is not on the disk", "the last write to disk failed, so a stop could lose data"},
	{"it has met no other server, and has no slots", "this server has not joined a Redis Cluster, and has no slots"},
	{"its server into datastore.address, and it into datastore.sentinel",
		"the Redis server's address into datastore.address, and the Sentinel's into datastore.sentinel"},
	{"somebody's FAILOVER is under way", "a FAILOVER command is in progress"},
	{"its primary needs it: of its other replicas", "the primary needs this replica: of the other replicas,"},
	{" are well, and ", " are healthy, and "},
	{"is down, and the others have none to spare", "is down, so too few Sentinels would remain for a failover"},
	{"nobody knows whether Sentinel could fail over", "the agent cannot tell whether Sentinel could fail over"},
	{"nobody knows whether this primary saves its data", "the agent cannot tell whether this primary has persistence"},
	{"it takes itself for the primary, but", "it still reports the role of primary, but"},
	{"its role is not settled", "the server and Sentinel disagree about its role"},
	{"datastore.sentinel.name to the one of this server", "datastore.sentinel.name to the master name of this server"},
	{"its file has appendonly yes", "its configuration file has appendonly yes"},
	{"its file makes it a replica", "its configuration file makes it a replica"},

	// The agent
	{"what was left of it was stopped", "the action's remaining processes were stopped"},
	{"but what it had started was still running", "but its child processes were still running"},
	{"the command's end cannot be read", "the command's exit status cannot be read"},
	{"the agent at this address is that of node", "the agent at this address belongs to node"},
	{"the agent's file has no action", "the agent's configuration has no action"},
	{"the agent's file does not mark action", "the agent's configuration does not mark action"},
	{"the highest that this agent has received requests of", "the highest term that this agent has seen"},
	{"its tls cannot be used", "its TLS settings cannot be used"},
	{"the agent sends output to as many readers as it may", "the agent has reached its limit of output readers"},
	{"the control plane cannot call it now", "the control plane cannot reach the agent now"},

	// The API and the store
	{"this token is known already", "this token already exists"},
	{", which is no answer of a control plane", ", which is not a response from a control plane"},
	{"this replica does not lead, and", "this replica is not the leader, and"},
	{"has no provider where people log in", "has no identity provider"},
	{"the provider where people log in does not answer", "the identity provider does not answer"},
	{"this replica reads the output of as many nodes as it may", "this replica has reached its limit of node output streams"},
	{"this replica shows live runs of as many nodes as it may", "this replica has reached its limit of nodes in live views"},
	{"this replica sends as many event streams as it may", "this replica has reached its limit of event streams"},
	{"is of a campaign, which runs no commands", "is a campaign, which runs no commands itself"},
	{"this list was begun by a leader that no longer leads", "the leader changed while this list was being read"},
	{"such keys are those of the runs that schedules start", "such keys are reserved for scheduled runs"},
	{"an invitation for one node can be used only once", `cannot create the invitation: "uses" must be 1 if a node is named`},
	{"only the agent of a node, with its present certificate, gets another one",
		"cannot renew the certificate: the request must use the node's current certificate"},
	{"a node may not override a rule", "a hold requested by a node cannot override rules"},
	{"only a caller with a token can log a browser in", "cannot log the browser in: the caller is not authenticated with a token"},
	{"the leader is making other plans", "the leader is busy with other plan requests"},
	{"use where to select more", `use a "where" filter to select more`},
	{"an agent needs the certificate of its node", "the agent did not present its node's certificate"},
	{"the issuer of logins cannot be asked", "the identity provider cannot be reached"},
	{"the token is of no known program", "the token matches no configured program"},
	{"the certificate does not say of which replica or node it is", "the certificate does not identify a replica or node"},
	{"the certificate is of another installation", "the certificate belongs to another installation"},
	{"the present certificate is not one of this authority", "the current certificate was not issued by this authority"},
	{"the user of store.url lacks a right", "the MongoDB user in store.url lacks a privilege"},
	{"it opens no second connection", "the agent did not open a second connection"},
	{", as many as its limit of open files allows", ", and has reached its limit of open files"},

	// Problems in documents
	{"because one of the two fields is enough", "because cron needs only one of the two day fields to match"},
	{"a value is missing, or a bracket or comma is too many", "a value is missing, or there is an extra bracket or comma"},
	{"text that begins with a quote ends with the next one", "a quoted string ends at the next quote"},
	{"only wait_for of a step sees before, which is the node before the step",
		"the variable before (the node's state before the step) is available only in a step's wait_for"},
	{"the message of an approval sees params and run only", "an approval message can use only params and run"},
	{"a campaign takes clusters, and sees cluster, params and run",
		"a campaign works on clusters, so its expressions can use only cluster, params and run"},
	{"a campaign takes every cluster that a stage is for", "a campaign stage runs on every cluster that it selects"},
	{"put together into the playbook", `move the key "together" to the playbook`},
	{"put always into the playbook", `move the key "always" to the playbook`},
	{"for a switch of the cluster, or neither, for a switch on each node",
		"for a cluster-wide setting, or both omit pick, for a setting on each node"},
	{"must be an expression without before in maintenance", `must, in maintenance, be an expression that does not use the variable "before"`},
	{" needs what this version does not know", " uses features that this version does not support"},
	{"a stage with always runs whatever happened", `a stage marked "always" runs even after a failure`},
	{"a playbook needs a stage without always", `a playbook needs at least one stage that is not marked "always"`},
	{"it replaces the action's own verdict", "this expression alone decides whether the action succeeded"},
	{" never comes: there is no such day", " never matches: there is no such day"},
}
