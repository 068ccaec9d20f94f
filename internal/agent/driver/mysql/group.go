package mysql

import (
	"cmp"
	"context"
	"maps"
	"net"
	"slices"
	"strings"
	"time"

	"github.com/replicante-io/playbooks/internal/agent/driver"
	"github.com/replicante-io/playbooks/internal/release"
)

// This file reads a member of Group Replication, and the other members.

// The variables of Group Replication.
const (
	groupName        = "group_replication_group_name"
	groupBootstrap   = "group_replication_bootstrap_group"
	groupAtStart     = "group_replication_start_on_boot"
	singlePrimary    = "group_replication_single_primary_mode"
	groupConsistency = "group_replication_consistency"
	memberWeight     = "group_replication_member_weight"
)

// The states of a member.
const (
	online      = "ONLINE"
	recovering  = "RECOVERING"
	unreachable = "UNREACHABLE"
	offline     = "OFFLINE"
	failed      = "ERROR"
)

// group is what one member knows of its group.
type group struct {
	// View lists the members. A member that is OFFLINE or in ERROR lists only itself.
	View []groupMember
	// Founded identifies the bootstrap from which the group stems. It is empty outside a group.
	Founded       string `json:",omitempty"`
	Executed      string `json:",omitempty"` // gtid_executed
	RecoveryError int64  `json:",omitempty"` // the last error of its connection to a donor
}

type groupMember struct{ UUID, Address, State, Role, Version string }

func (s *server) isGroup() bool { return s.Variables[groupName] != "" }

// isClustered reports whether the server belongs to a cluster that decides by itself who takes writes.
func (s *server) isClustered() bool { return s.isGalera() || s.isGroup() }

func (s *server) readGroup(ctx context.Context) (*group, error) {
	rows, err := s.query(ctx, "SELECT m.member_id, member_host, member_port, member_state, member_role, member_version, view_id "+
		"FROM performance_schema.replication_group_members m LEFT JOIN performance_schema.replication_group_member_stats USING (member_id) ORDER BY 1")
	if err != nil {
		return nil, err
	}
	g := &group{}
	for _, row := range rows {
		g.View = append(g.View, groupMember{row["member_id"], net.JoinHostPort(row["member_host"], row["member_port"]), row["member_state"], row["member_role"], row["member_version"]})
		founded, _, _ := strings.Cut(row["view_id"], ":")
		g.Founded = cmp.Or(g.Founded, founded)
	}
	row, err := s.queryRow(ctx, "SELECT @@global.gtid_executed AS executed, (SELECT last_error_number FROM performance_schema.replication_connection_status "+
		"WHERE channel_name = 'group_replication_recovery') AS error")
	g.Executed, g.RecoveryError = strings.ReplaceAll(row["executed"], "\n", ""), row.number("error")
	return g, err
}

func (s *server) uuid() string { return s.Variables["server_uuid"] }

// view is empty unless the server is a member.
func (s *server) view() []groupMember { return cmp.Or(s.Group, &group{}).View }

// sees returns a member as the server lists it. One that it does not list is OFFLINE.
func (s *server) sees(uuid string) groupMember {
	if at := slices.IndexFunc(s.view(), func(m groupMember) bool { return m.UUID == uuid }); at >= 0 {
		return s.view()[at]
	}
	return groupMember{UUID: uuid, State: offline}
}

func (s *server) self() groupMember { return s.sees(s.uuid()) }

func (s *server) viewWhere(test func(groupMember) bool) []groupMember {
	return slices.DeleteFunc(slices.Clone(s.view()), func(m groupMember) bool { return !test(m) })
}

func (m groupMember) takesPart() bool { return m.State == online || m.State == recovering }

// hasMajority reports whether the server is in a group, and in touch with most of its members.
func (s *server) hasMajority() bool {
	return s.self().takesPart() && 2*len(s.viewWhere(groupMember.takesPart)) > len(s.view())
}

// leadsGroup reports whether the server is the only primary of its group.
func (s *server) leadsGroup() bool {
	return s.is(singlePrimary) && s.self().takesPart() && s.self().Role == "PRIMARY"
}

// mayLead reports whether a member has the lowest version of the group. A later one may write what the others cannot apply.
func (s *server) mayLead(m groupMember) bool {
	return !slices.ContainsFunc(s.view(), func(other groupMember) bool { return release.Older(other.Version, m.Version) })
}

// inSameGroup reports whether another server is in a group with a majority that stems from the same bootstrap as this server's.
func (s *server) inSameGroup(other *server) bool {
	return other.Variables[groupName] == s.Variables[groupName] && other.hasMajority() && other.Group.Founded == s.Group.Founded
}

// roster has the members that a server has lately seen in its group, by their UUID. A group forgets a member that stops, so its view says
// nothing about the size that it should have. Treat a roster as immutable.
type roster map[string]listedMember

type listedMember struct {
	address string
	seen    time.Time
}

// with returns the roster after a server has been read. Outside a working group, the server forgets nobody.
func (r roster) with(own *server, configuredSize int, now time.Time) roster {
	next := roster{}
	for uuid, m := range r {
		replaced := slices.ContainsFunc(own.view(), func(other groupMember) bool { return other.Address == m.address })
		complete := configuredSize > 0 && len(own.view()) >= configuredSize
		if !own.hasMajority() || !replaced && !complete && now.Sub(m.seen) < replicaMemoryTTL {
			next[uuid] = m
		}
	}
	for _, m := range own.viewWhere(func(m groupMember) bool { return m.UUID != "" && own.self().takesPart() }) {
		next[m.UUID] = listedMember{m.Address, now}
	}
	delete(next, own.uuid())
	return next
}

func (r roster) addresses() (all []string) {
	for _, uuid := range slices.Sorted(maps.Keys(r)) {
		all = append(all, r[uuid].address)
	}
	return all
}

// askMembers reads the members of a server's view, and those that it has lately seen.
func (m *mysql) askMembers(ctx context.Context, own *server) []reply {
	return m.askNodes(ctx, m.roster.Load().with(own, m.size, time.Now()).addresses())
}

// askGroup reads the other members, and measures this member's lag. Its transactions are compared with those of the others, because its
// queue lacks what it has yet to receive.
func (m *mysql) askGroup(ctx context.Context, a *answers, now time.Time) (err error) {
	own, known := a.Own, m.roster.Load().with(a.Own, m.size, now)
	asked := time.Now()
	a.Nodes = m.askNodes(ctx, known.addresses())
	a.Nodes = slices.DeleteFunc(a.Nodes, func(r reply) bool { // it has been removed for good
		removed := r.Server != nil && r.Server.Variables[groupName] != own.Variables[groupName] && own.sees(r.Server.uuid()).State == offline
		if removed {
			delete(known, r.Server.uuid())
		}
		return removed
	})
	m.roster.Store(&known)
	a.Restoring = m.config.Notes != nil && m.stoppedMember(own, m.config.Notes) != ""
	peers := a.onlinePeers()
	if own.self().State != online || len(peers) == 0 {
		return nil
	}
	var theirs []string
	for _, peer := range peers {
		theirs = append(theirs, peer.Group.Executed)
	}
	a.NodeLag.Lag, a.NodeLag.Behind, err = m.groupTracker.Measure(ctx, m.config.MaxLag, driver.Measurement[[]string]{
		History: own.Group.Founded + " " + own.startID(), Asked: asked, Grace: m.config.LagGrace, Position: theirs, Source: "the group",
		Applied: func(ctx context.Context) (func([]string) bool, error) {
			has, err := own.readProgress(ctx)
			return func(sets []string) bool {
				return !slices.ContainsFunc(sets, func(gtids string) bool { return !has.includes(gtids) })
			}, err
		}})
	return err
}

// onlinePeers returns the other members that are ONLINE by their own word, and by that of this member.
func (a *answers) onlinePeers() (peers []*server) {
	for _, r := range a.Nodes {
		if s := r.Server; a.Own.isGroup() && r.err() == nil && a.Own.inSameGroup(s) && s.self().State == online && a.Own.sees(s.uuid()).State == online && s.uuid() != a.Own.uuid() {
			peers = append(peers, s)
		}
	}
	return peers
}

// anyMajority reports whether one of the servers is in a working group with a name.
func anyMajority(name string, nodes []reply) bool {
	return slices.ContainsFunc(nodes, func(r reply) bool {
		return r.Server != nil && r.Server.Variables[groupName] == name && r.Server.hasMajority()
	})
}
