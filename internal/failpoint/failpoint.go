// Package failpoint lets tests inject faults into production code. A test can kill or stop the process at a named point, disconnect
// it from a peer, or swap in a weaker implementation. This works only in builds with the tag "failpoints". In other builds, Point
// does nothing, and Dial and Wrap return their arguments.
//
// A build with the tag listens on the Unix socket that REPLICANTE_FAILPOINTS names, and accepts
//
//	POST /point?name=NAME&nth=N&do=kill|stop       kill or stop the process the Nth time from now that it passes the point
//	POST /disconnect?peer=PEER                     drop everything to and from the peer, without closing connections
//	POST /reconnect?peer=PEER                      resume delivering traffic
//	POST /clock?by=DURATION                        shift the wall clock by this offset from the machine's clock
//
// Such a build also disables the guarantees that REPLICANTE_BREAK lists, separated by commas.
package failpoint

// These are the failpoints of a replica, in the order in which a decision reaches them.
const (
	Elected   = "elected"   // a term has begun; no run is claimed
	Claimed   = "claimed"   // all open runs are claimed; none has been advanced
	Decided   = "decided"   // a decision was made, but is not stored yet
	Committed = "committed" // the decision is stored, but none of its effects has started
	Sending   = "sending"   // an action is about to be sent to an agent
	Sent      = "sent"      // the agent has accepted the action
	Answered  = "answered"  // the agent has reported the action's result, but the run has not processed it yet
	Creating  = "creating"  // a run is about to be created
	Created   = "created"   // the run is stored, but is not being advanced yet
	Stamping  = "stamping"  // a run has ended; its records are about to be marked as finished
)

// These are the failpoints of an agent.
const (
	HandingOver      = "handing over"      // a driver is in the middle of a hand-over; one hand-over may pass this point several times
	ContainerStopped = "container stopped" // the agent has stopped a container, and has not started it again
	Restarted        = "restarted"         // the datastore has restarted, but the action has not ended yet
)

// Peers that a process can be cut off from.
const (
	Etcd    = "etcd"
	Store   = "store"
	Agents  = "agents"
	Replica = "replica" // the other replicas
)

// These name the values that a build with the failpoints tag may replace.
const (
	EtcdOptions   = "etcd options"   // the options of the etcd client
	StoreOptions  = "store options"  // the options of the MongoDB client
	StoreCalls    = "store calls"    // the store of a replica
	LeaderContext = "leader context" // the context of the leader's work
	AgentFence    = "agent fence"    // what an agent reads about the sender of a request
)

// Guarantees that tests can disable, to prove that they detect the violation.
const (
	Deadline = "deadline" // A leader stops before its lease can expire. If disabled, it stops seconds late.
	Fence    = "fence"    // Commits and requests from an earlier leader are refused. If disabled, they are accepted.
	Save     = "save"     // An action is saved before it is sent. If disabled, both happen at about the same time.
)
