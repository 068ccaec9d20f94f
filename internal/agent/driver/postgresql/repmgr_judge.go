package postgresql

import (
	"encoding/json"
	"errors"
	"slices"

	"github.com/replicante-io/playbooks/agent/wire"
	"github.com/replicante-io/playbooks/internal/agent/driver"
	"github.com/replicante-io/playbooks/internal/agent/handover"
	"github.com/replicante-io/playbooks/internal/agent/machine"
)

// This file decides whether repmgr's daemons could promote a standby. It sends no requests.

// repmgrNode is a row of repmgr.nodes.
type repmgrNode struct {
	ID     int      `json:"id"`
	Name   string   `json:"name"`
	Type   nodeType `json:"type"`
	Active bool     `json:"active,omitempty"`
	// Address comes only from the own server, and is never shown, because a malformed conninfo can have a piece of the password there.
	Address string `json:"address,omitempty"`
}

type nodeType string

const (
	primaryNode nodeType = "primary"
	witnessNode nodeType = "witness"
)

// daemon is the state of one server's repmgrd. A daemon that does not run now may be started at any time, so it counts like any other.
type daemon struct {
	ID      int    `json:"id,omitempty"` // 0 if unknown
	Name    string `json:"name"`
	System  string `json:"system"`
	Standby bool   `json:"standby,omitempty"`
	// Absent is true if no daemon can run, because the server lacks repmgr's library or extension.
	Absent bool `json:"absent,omitempty"`
	Paused bool `json:"paused,omitempty"`
	Ours   bool `json:"ours,omitempty"` // true if its agent has paused it, and will resume it
	// Refusal says why its agent cannot pause it. Unread is true if that agent does not even know whether it is paused.
	Refusal *handover.Problem `json:"refusal,omitempty"`
	Unread  bool              `json:"unread,omitempty"`
	Nodes   []repmgrNode      `json:"nodes,omitempty"`

	node string // the node whose agent has answered

	// These are set only for the own daemon.
	database, file   string
	running, unsaved bool // unsaved is true if the pause would not survive a restart of the server
	lastSeen         int  // see daemonAnswer
}

func (d *daemon) is(n repmgrNode) bool { return n.Name == d.Name && (d.ID == 0 || d.ID == n.ID) }

func (d *daemon) isWitnessIn(nodes []repmgrNode) bool {
	return !d.Standby && slices.ContainsFunc(nodes, func(n repmgrNode) bool { return n.Type == witnessNode && d.is(n) })
}

// needsPause is true for a daemon that its agent has paused too, because that agent may be about to resume it.
func (d *daemon) needsPause() bool { return !d.Absent && (!d.Paused || d.Ours) }

// watchers returns the other nodes whose daemons would react to a stop of this server. An inactive primary has been replaced long ago.
func (d *daemon) watchers() []repmgrNode {
	if d.Standby || d.isWitnessIn(d.Nodes) {
		return nil
	}
	return slices.DeleteFunc(slices.Clone(d.Nodes), func(n repmgrNode) bool { return n.ID == d.ID || n.Type == primaryNode && !n.Active })
}

// mayResume returns why the own daemon has to stay paused, or nil. A daemon looks at the pause only after its last attempt to reach the
// primary. If that attempt is about to time out, the daemon would promote its standby although the primary is back.
func (d *daemon) mayResume(n need) error {
	switch {
	case !n.Over:
		return errors.New("the stop of the primary is not over")
	case d.Standby && d.running && (d.lastSeen < 0 || float64(d.lastSeen+1) > n.Uptime):
		return errors.New("it has not reached the primary again")
	}
	return nil
}

// sighting is what a server itself shows to the driver's ordinary login.
type sighting int

const (
	unseen sighting = iota
	seenPaused
	seenPromoted
)

// survey is what the primary's agent has found out about all daemons.
type survey struct {
	stop    driver.StopKind
	own     *daemon             // nil if the server does not answer
	nodes   []repmgrNode        // the other registered nodes
	seen    []sighting          // for each of the nodes
	daemons []*daemon           // the answers of the other agents
	silent  []wire.MemberAnswer // the errors of the nodes whose agents or servers do not answer

	database, user string // for the advice
}

// add takes the answers of other agents. It ignores those of other clusters, whose nodes often have the same IDs and names.
func (s *survey) add(system string, answers []wire.MemberAnswer) {
	for _, a := range answers {
		d := &daemon{node: a.Node}
		switch {
		case a.Error != "" || json.Unmarshal(a.Body, d) != nil:
			s.silent = append(s.silent, a)
		case d.System == system || d.isWitnessIn(s.nodes):
			s.daemons = append(s.daemons, d)
		}
		if s.own != nil || d.System != system {
			continue
		}
		for _, n := range d.Nodes { // the memory of a primary that is down may lack a new standby
			if n.Type != primaryNode && !slices.ContainsFunc(s.nodes, func(known repmgrNode) bool { return known.ID == n.ID }) {
				n.Address = ""
				s.nodes = append(s.nodes, n)
			}
		}
	}
}

// daemonOf returns nil if no agent has answered for a node.
func (s *survey) daemonOf(n repmgrNode) *daemon {
	if at := slices.IndexFunc(s.daemons, func(d *daemon) bool { return d.is(n) }); at >= 0 {
		return s.daemons[at]
	}
	return nil
}

func (s *survey) isPromoted(d *daemon) bool { return !d.Standby && !d.isWitnessIn(s.nodes) }

// promoted names the other members that are primaries.
func (s *survey) promoted() (names []string) {
	for _, d := range s.daemons {
		if s.isPromoted(d) {
			names = append(names, d.node)
		}
	}
	for i, seen := range s.seen {
		if seen == seenPromoted && s.daemonOf(s.nodes[i]) == nil {
			names = append(names, s.nodes[i].Name)
		}
	}
	return names
}

// toPause names the nodes whose agents have to pause their daemons.
func (s *survey) toPause() (nodes []string) {
	for _, d := range s.daemons {
		if d.needsPause() && d.Refusal == nil && !s.isPromoted(d) {
			nodes = append(nodes, d.node)
		}
	}
	return nodes
}

// isExcused reports whether a node's daemon is harmless although its agent does not say so. A witness is never promoted, so for it the word
// of a person is enough: repmgr's own command pauses all daemons, including the primary's.
func (s *survey) isExcused(at int) bool {
	return s.seen[at] != unseen || s.nodes[at].Type == witnessNode && (s.own == nil || s.own.Paused && !s.own.Ours)
}

func replaced(by []string) handover.Problem {
	return handover.Refusal("this server would return as a second primary, because repmgr has promoted %s", machine.Some(by)).
		Advise("make it a standby of the new primary, with repmgr node rejoin or repmgr standby clone")
}

// judge returns why a daemon could promote a standby, or nil. A primary that runs beside another one may stop, because the repair needs that.
func (s *survey) judge() *handover.Problem {
	if promoted := s.promoted(); s.own == nil && len(promoted) > 0 {
		return new(replaced(promoted))
	}
	var unpaused, unknown []string
	for _, d := range s.daemons {
		at := slices.IndexFunc(s.nodes, d.is)
		switch {
		case d.Absent, s.isPromoted(d), at >= 0 && s.isExcused(at):
		case d.Paused && (!d.Ours || s.stop != driver.CommandStop):
		case d.Unread || d.Refusal != nil && s.stop == driver.PreparedStop:
			return new(handover.Refusal("the repmgrd on %s cannot be paused: %s", d.node, d.Refusal.Cause).Advise("%s", d.Refusal.Advice))
		case s.stop != driver.PreparedStop:
			unpaused = append(unpaused, d.node)
		}
	}
	onlyWitnesses := true
	for at, n := range s.nodes {
		if s.daemonOf(n) == nil && !s.isExcused(at) {
			unknown, onlyWitnesses = append(unknown, n.Name), onlyWitnesses && n.Type == witnessNode
		}
	}
	switch {
	case len(unpaused) > 0:
		return new(s.notPaused(machine.Some(unpaused)))
	case len(unknown) > len(s.silent):
		return new(s.withoutAgent(machine.Some(unknown), onlyWitnesses))
	case len(unknown) > 0, len(s.silent) > 0 && s.own == nil && len(s.nodes) == 0:
		return new(handover.Delay("nothing shows that repmgrd is paused on %s, whose agent or server does not answer: %s", s.silent[0].Node, s.silent[0].Error).
			Advise("start that agent and its server, or remove a node that is gone for good with repmgr standby unregister"))
	}
	return nil
}

func (s *survey) notPaused(names string) handover.Problem {
	switch s.stop {
	case driver.SilentStop:
		return handover.Refusal("a failover may be under way, because this primary does not answer, and repmgrd is not paused on %s", names).
			Advise("let it fail over; or run repmgr service pause on a standby, check with repmgr cluster show that none is promoted, and try again")
	case driver.CommandStop:
		return handover.Refusal("while a command of your own stops this primary, repmgrd on %s could promote a standby", names).
			Advise("run repmgr service pause first, or use a built-in action, which pauses the daemons itself")
	}
	return handover.Refusal("the repmgrd on %s is not paused", names).Advise("run repmgr service pause")
}

func (s *survey) withoutAgent(names string, onlyWitnesses bool) handover.Problem {
	problem := handover.Refusal("no agent can pause repmgrd on %s, which may take the stop of this primary for a failure", names)
	if onlyWitnesses {
		return problem.Advise("run repmgr service pause, or run an agent there whose node has the same name")
	}
	return problem.Advise("run an agent there, or run repmgr service pause. To let the driver see that pause, run this once on the primary, in the database %s: "+
		"CREATE VIEW %s AS SELECT repmgr.repmgrd_is_paused(); GRANT SELECT ON %[2]s TO %s", s.database, pausedView, s.user)
}
