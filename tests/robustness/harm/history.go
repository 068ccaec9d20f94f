package harm

import (
	"fmt"
	"strings"
	"time"
)

// Verb says what happens in an event.
type Verb string

// Faults. Event.Lasts gives their duration.
const (
	Crash     Verb = "crash" // also used when someone else takes the node down
	Hang      Verb = "hang"
	CrashLoop Verb = "crash loop"
	Sicken    Verb = "sickness" // the node serves requests, but reports that it is unhealthy
	Silence   Verb = "silence"  // the node serves requests, but its agent does not respond
	Outage    Verb = "outage"   // the control plane is down
)

// Commands, which a run or a person can execute.
const (
	Restart    Verb = "restart"
	Switchover Verb = "switchover" // the node hands over the primary role in all its shards
	Work       Verb = "work"       // leaves the datastore alone
	SwitchOff  Verb = "switch off"
	SwitchOn   Verb = "switch on"
)

// The start and end of a hold. Between the two, the holder may stop its node at any time and for any duration. The holder's commands
// have the ID of the hold in Event.Run.
const (
	Take Verb = "take"
	Give Verb = "give back"
)

// Changes that a run reports.
const (
	Begin   Verb = "begin" // the run starts or resumes
	Rest    Verb = "rest"  // the run is paused or has ended
	Fail    Verb = "fail"  // the run fails the node, although the node's commands succeeded
	LeftOff Verb = "say that a switch is left off"
)

// Failover names the switch that enables automatic failover. The simulated datastore ignores all other switches.
const Failover = "failover"

// Event is one entry of a History, such as a fault or a command.
type Event struct {
	At    time.Duration
	Verb  Verb
	Node  string        `json:",omitempty"`
	Run   string        `json:",omitempty"` // the run that causes the event; empty for faults and manual commands
	Lasts time.Duration `json:",omitempty"`
	Delay time.Duration `json:",omitempty"` // time from a restart command until the node stops
	// Switch names the switch that SwitchOn or SwitchOff sets. In a Restart, it names a switch that the playbook requires to be off.
	Switch string `json:",omitempty"`
	// Role is the role that the stage targets. It is set only in a node's first command of the stage.
	Role string `json:",omitempty"`
	// Blind is how old the run's view of the cluster may be when this command runs. With 3s, the run is not blamed for missing
	// a node that crashed 2s before the command.
	Blind time.Duration `json:",omitempty"`
	Note  string        `json:",omitempty"` // free text for reports
}

func (e Event) String() string {
	text := fmt.Sprintf("%s %s", e.Verb, e.Node)
	if e.Verb == SwitchOff || e.Verb == SwitchOn {
		text = fmt.Sprintf("%s %s", e.Verb, e.Switch)
	}
	if e.Run != "" {
		text = e.Run + ": " + text
	}
	if e.Delay > 0 {
		text += fmt.Sprintf(" after %s", e.Delay)
	}
	if e.Lasts > 0 {
		text += fmt.Sprintf(" for %s", e.Lasts)
	}
	return fmt.Sprintf("%6.1fs %s", e.At.Seconds(), strings.Join(strings.Fields(text+" "+e.Note), " "))
}

// History lists the events of a datastore in chronological order, up to the time End.
type History struct {
	Layout Layout
	Events []Event
	End    time.Duration
}
