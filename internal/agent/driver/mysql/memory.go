package mysql

import (
	"time"

	"github.com/replicante-io/playbooks/internal/agent/driver"
)

// memory is what the driver passes on to the next agent.
type memory struct {
	relatives
	Replicas driver.LastSeen `json:"replicas,omitzero"`
	Primary  string          `json:"primary,omitempty"` // see writesHistory
	Follows  driver.Source   `json:"follows,omitzero"`
	// Siblings are the other replicas of the server whose ID is Source.
	Source   string                 `json:"source,omitempty"`
	Siblings map[string]pastSibling `json:"siblings,omitempty"`
	// Attendance lets the next agent bring a crashed member back to its group.
	Attendance attendance `json:"attendance,omitzero"`
	// OwnEntry and Peers are those of the type component. Without them, a node that copies its data would count as down.
	OwnEntry string      `json:"own_entry,omitempty"`
	Peers    []string    `json:"peers,omitempty"`
	Roster   savedRoster `json:"roster,omitempty"`
	// Dump is the connection that was last seen dumping, on the process with StartID.
	StartID string `json:"start_id,omitempty"`
	Dump    int64  `json:"dump,omitempty"`
	Missed  gap    `json:"missed,omitzero"`
}

type pastSibling struct {
	Member                 member
	Received, Acknowledged driver.LastSeen
}

// savedRoster is a roster whose times do not change while the members are present.
type savedRoster map[string]savedMember

type savedMember struct {
	Address string          `json:"address"`
	Seen    driver.LastSeen `json:"seen,omitzero"`
}

func (r roster) saved(checked time.Time) savedRoster {
	saved := savedRoster{}
	for uuid, m := range r {
		saved[uuid] = savedMember{m.address, driver.SeenAt(m.seen, checked)}
	}
	return saved
}

func (saved savedRoster) recalled() roster {
	r := roster{}
	for uuid, m := range saved {
		r[uuid] = listedMember{m.Address, m.Seen.Time()}
	}
	return r
}

// memory returns the memory after a status check that began at the given time.
func (m *mysql) memory(checked time.Time) memory {
	h := &m.history
	next := memory{relatives: *m.relatives.Load(), Replicas: driver.SeenAt(h.hadReplicas, checked), Primary: h.writes.primary, Follows: h.source,
		Source: h.siblings.source, Siblings: map[string]pastSibling{}, OwnEntry: m.component.own, Peers: m.component.peers,
		StartID: m.activity.startID, Dump: m.activity.lastDump, Missed: m.missed.gap, Roster: m.roster.Load().saved(checked),
		Attendance: *m.attendance.Load()}
	for id, s := range h.siblings.byID {
		next.Siblings[id] = pastSibling{s.member, driver.SeenAt(s.received, checked), driver.SeenAt(s.acknowledged, checked)}
	}
	return next
}

// recall takes over the memory of the previous agent.
func (m *mysql) recall(earlier memory) {
	m.relatives.Store(&earlier.relatives)
	m.missed.gap = earlier.Missed
	m.roster.Store(new(earlier.Roster.recalled()))
	m.attendance.Store(&earlier.Attendance)
	m.component = component{earlier.OwnEntry, earlier.Peers}
	m.activity = activityReader{startID: earlier.StartID, refused: map[string]time.Time{}, lastDump: earlier.Dump, dumpSeen: time.Now()}
	m.history = history{hadReplicas: earlier.Replicas.Time(), source: earlier.Follows, siblings: siblings{earlier.Source, map[string]sibling{}},
		writes: writesHistory{primary: earlier.Primary}}
	for id, s := range earlier.Siblings {
		m.history.siblings.byID[id] = sibling{s.Member, s.Received.Time(), s.Acknowledged.Time()}
	}
}
