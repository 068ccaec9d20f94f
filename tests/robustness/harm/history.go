package harm

import (
	"fmt"
	"strings"
	"time"
)

// Verb says what happens in an event.
type Verb string

// Faults. Each lasts for a time.
const (
	Crash     Verb = "crash" // or somebody else takes the node down
	Hang      Verb = "hang"
	CrashLoop Verb = "crash loop"
	Sicken    Verb = "sickness" // the node serves, and says that it is not healthy
	Silence   Verb = "silence"  // the node serves, and its agent does not answer
	Outage    Verb = "outage"   // of the control plane
)

// Commands, of a run or of somebody else.
const (
	Restart    Verb = "restart"
	Switchover Verb = "switchover" // the node hands its primaries over
	Work       Verb = "work"       // leaves the datastore alone
	SwitchOff  Verb = "switch off"
	SwitchOn   Verb = "switch on"
)

// What a holder does. In between it may stop its node at any time, and for as long as it likes. Its commands name its hold as their Run.
const (
	Take Verb = "take"
	Give Verb = "give back"
)

// What a run says.
const (
	Begin   Verb = "begin" // or resume
	Rest    Verb = "rest"  // it is paused, or has ended
	Fail    Verb = "fail"  // the node, although its commands have succeeded
	LeftOff Verb = "say that a switch is left off"
)

// Failover is the switch that lets copies replace a primary. Other switches mean nothing to the datastore.
const Failover = "failover"

// Event is one thing that happens.
type Event struct {
	At    time.Duration
	Verb  Verb
	Node  string        `json:",omitempty"`
	Run   string        `json:",omitempty"` // who does it; "" for faults and other people
	Lasts time.Duration `json:",omitempty"`
	Delay time.Duration `json:",omitempty"` // of a restart that begins after its command
	// Switch is the one that is set. For a restart, it is one that the playbook wants off meanwhile.
	Switch string `json:",omitempty"`
	// Role is the one that the stage targets, in a node's first command of that stage.
	Role string `json:",omitempty"`
	// Blind is for how long before a command no look could have told its run of a change.
	Blind time.Duration `json:",omitempty"`
	Note  string        `json:",omitempty"` // for people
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

// History is what has happened to a datastore until End. Its events are in order of time.
type History struct {
	Layout Layout
	Events []Event
	End    time.Duration
}
