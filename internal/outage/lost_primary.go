package outage

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/replicante-io/playbooks/record"
)

// If a primary's machine is lost, its agent cannot say that writes are down, and its replicas only get no answer. No node can prove an
// outage then. The leader presumes one from the two facts together.

// LostPrimary returns the reasons with which a node says that its primary does not answer.
func LostPrimary(n *record.Node) []record.NodeReason {
	if n.Status.ServerSilent() {
		return nil
	}
	return slices.DeleteFunc(slices.Clone(n.StatusReasons()), func(r record.NodeReason) bool {
		return r.Key != record.ReasonPrimaryLost || !slices.ContainsFunc(r.Members, func(m record.NamedMember) bool { return m.State == record.MemberDown })
	})
}

// presumption returns the report that the replicas of a lost primary stand for. It returns nil if a primary's agent reports, if a replica
// still follows a primary, or if a driver has seen the outage itself.
func (s *shard) presumption(now time.Time) *record.WritesReport {
	var primaries, witnesses []string
	for _, m := range s.members {
		switch {
		case m.Primary && m.silent:
			primaries = append(primaries, m.Node)
		case m.Primary && !m.replaced, m.Healthy, m.down() && now.Sub(m.At) < upLasts:
			return nil
		case m.orphaned:
			witnesses = append(witnesses, m.Node)
		}
	}
	if primaries == nil || witnesses == nil {
		return nil
	}
	const named = 3
	slices.SortFunc(witnesses, record.CompareIDs)
	others := strings.Join(witnesses[:min(len(witnesses), named)], ", ")
	if len(witnesses) > named {
		others += fmt.Sprintf(" and %d more", len(witnesses)-named)
	}
	return &record.WritesReport{State: record.WritesDown,
		Cause: fmt.Sprintf("The machine of the primary %s is probably lost: its agent is silent, its server does not answer %s, and no replica has been promoted. "+
			"This is not proven: if that machine is only cut off, clients that still reach it can write.", slices.MinFunc(primaries, record.CompareIDs), others),
		Advice: "Check that machine. Before you promote a replica, make sure that the primary's server is off, and stays off."}
}

// presume adds what a member's state means for an outage that is presumed, now or so far.
func (m *member) presume(presumed *record.WritesReport, was bool, now time.Time) Reporter {
	r := m.Reporter
	if !m.orphaned {
		m.orphanedSince = time.Time{}
		r.Leads = r.Leads || was && m.Healthy && r.Report == nil // it follows a primary again
		return r
	}
	m.orphanedSince = cmp.Or(m.orphanedSince, r.At, now)
	if presumed != nil {
		r.Evidence = Evidence{Report: presumed, At: r.At, DownSince: m.orphanedSince, presumed: true}
	}
	return r
}
