// Package faults injects the faults that an installation must survive, and repairs them. A seed determines the faults and their
// times. Targets such as the leader or the primary are looked up at injection time. This package also schedules machine faults,
// which package lab injects.
package faults

import (
	"fmt"
	"time"
)

// Action is the way in which a fault breaks a process or a machine.
type Action string

// The actions. A process that was killed or terminated is started again when the fault ends.
const (
	Kill          Action = "kill"       // SIGKILL
	Terminate     Action = "terminate"  // SIGTERM
	Freeze        Action = "freeze"     // SIGSTOP, then SIGCONT
	Disconnect    Action = "disconnect" // disconnects the target from a peer
	KillAtPoint   Action = "kill at"    // kills the target at a failpoint
	StopAtPoint   Action = "stop at"    // freezes the target at a failpoint
	SlowProbe     Action = "slow probe of"
	Sicken        Action = "sicken node of"    // the probe reports UNHEALTHY
	StepClock     Action = "step clock of"     // the clock is set back when the fault ends
	Hostile       Action = "hostile"           // the agent puts malformed values into all its responses
	SwitchOver    Action = "switch over"       // a datastore node hands over its primary role
	PauseFailover Action = "pause failover of" // failover is switched on afterwards, even if a run has also paused it
)

// The actions on whole machines. A machine that was powered off is powered on again when the fault ends.
const (
	PowerOff    Action = "power off"
	CutOff      Action = "cut off"         // drops all packets
	Deafen      Action = "deafen"          // drops incoming packets
	Mute        Action = "mute"            // drops outgoing packets
	LosePackets Action = "lose packets of" // drops some packets in both directions
	Delay       Action = "delay packets of"
	FillDisk    Action = "fill disk of"
	Hang        Action = "hang"           // freezes a program until systemd restarts it
	TakeMemory  Action = "take memory of" // limits a program's memory until the kernel kills it
)

// Targets of faults.
const (
	Leader       = "leader"
	Follower     = "follower"
	Agent        = "agent"
	BusyAgent    = "busy agent" // an agent that is executing a command, or any agent after a short wait
	GentleAgent  = "gentle agent"
	ForeignAgent = "foreign agent"
	Datastore    = "datastore" // the datastore of any node that is not limited to gentle faults
	// NextLeader is the replica that takes over after the fault has killed the current leader.
	NextLeader   = "next leader"
	EtcdMember   = "etcd"
	EtcdQuorum   = "etcd quorum"
	Primary      = "primary"
	Secondary    = "secondary"
	MongodQuorum = "mongod quorum"
	// ControlPlane targets all replica machines at the same time.
	ControlPlane = "control plane"
	Node         = "node"
	BusyNode     = "busy node" // a node that is executing a command, or any node after a short wait
)

// Fault describes one injected failure, which is repaired after a while.
type Fault struct {
	At     time.Duration // offset from the start of the schedule
	Track  string        // faults with the same Track run one at a time
	Action Action
	Target string
	Peer   string // only for Disconnect
	Point  string // the failpoint, for KillAtPoint and StopAtPoint
	// Nth selects one of the processes that match Target. For a failpoint, the fault triggers on the Nth hit.
	Nth   int
	By    time.Duration // the offset for StepClock, the latency for Delay, or the probe's duration for SlowProbe
	Lasts time.Duration
}

// Kind returns a label for grouping similar faults.
func (f Fault) Kind() string {
	switch f.Action {
	case Disconnect:
		return fmt.Sprintf("%s %s from %s", f.Action, f.Target, f.Peer)
	case KillAtPoint:
		return fmt.Sprintf("kill %s at %s", f.Target, f.Point)
	case StopAtPoint:
		return fmt.Sprintf("stop %s at %s", f.Target, f.Point)
	}
	return fmt.Sprintf("%s %s", f.Action, f.Target)
}

func (f Fault) String() string {
	text := fmt.Sprintf("%7.1fs  %s for %s", f.At.Seconds(), f.Kind(), f.Lasts)
	if f.By != 0 {
		text += fmt.Sprintf(", by %s", f.By)
	}
	if f.Nth > 0 {
		text += fmt.Sprintf(" (%d)", f.Nth)
	}
	return text
}

// atPoint reports whether the fault happens at a failpoint.
func (f Fault) atPoint() bool { return f.Action == KillAtPoint || f.Action == StopAtPoint }
