package patroni

import (
	"cmp"
	"maps"
	"slices"
	"time"

	"github.com/replicante-io/playbooks/internal/agent/driver"
)

// memory is what the driver passes on to the next agent.
type memory struct {
	Members []pastMember
	Listens string
	Led     bool
	Edits   edits
	Started string // the start time of the PostgreSQL process for which Edits was noted
}

type pastMember struct {
	Member member
	Seen   driver.LastSeen
}

// memory returns the memory after a status check that began at the given time.
func (p *patroni) memory(checked time.Time) memory {
	m := memory{Listens: p.listens, Led: p.writes.led, Edits: p.edits, Started: p.started}
	for _, name := range slices.Sorted(maps.Keys(p.known)) {
		m.Members = append(m.Members, pastMember{*p.known[name].member, driver.SeenAt(p.known[name].at, checked)})
	}
	return m
}

// recall takes over the memory of the previous agent.
func (p *patroni) recall(m memory) {
	p.listens, p.writes.led, p.edits, p.started, p.recalled = cmp.Or(p.listens, m.Listens), m.Led, m.Edits, m.Started, true
	for _, past := range m.Members {
		p.known[past.Member.Name] = &known{member: &past.Member, at: past.Seen.Time()}
	}
}

// noteEdits returns the parameters that Patroni may not have processed yet. If PostgreSQL has restarted while no agent was watching,
// the edits of that time may be in effect already, so they do not count.
func (p *patroni) noteEdits(s settings, own *status, now time.Time) []string {
	if p.recalled && p.started != own.Started {
		p.edits = edits{}
	}
	p.started, p.recalled = own.Started, false
	return p.edits.note(s, own.Version, now)
}
