package postgresql

import (
	"maps"
	"strings"
	"testing"

	"github.com/replicante-io/playbooks/internal/agent/driver"
	"github.com/replicante-io/playbooks/internal/agent/handover"
)

func TestASuccessorMustBeAsGoodAsThePrimary(t *testing.T) {
	const names = "synchronous_standby_names"
	all := func(name, value string) func(p, s, f *details) {
		return func(p, s, f *details) { p.Now[name], s.Now[name], f.Now[name] = value, value, value }
	}
	for name, c := range map[string]struct {
		change  func(p, s, f *details)
		want    string
		passing bool
	}{
		"equal":                   {func(_, _, _ *details) {}, "", false},
		"quorum of all":           {all(names, "ANY 2 (p, s, f)"), "", false},
		"any standby":             {all(names, "*"), "", false},
		"only the successor":      {all(names, "s"), "would wait for ever", false},
		"the follower is delayed": {func(p, s, f *details) { all(names, "ANY 2 (p, s, f)")(p, s, f); f.Delayed = true }, "would wait for ever", false},
		"a smaller quorum":        {func(p, s, _ *details) { p.Now[names], s.Now[names] = "ANY 2 (s, f)", "ANY 1 (p, f)" }, "would wait for 1 standbys", false},
		"no synchronous standby":  {func(p, _, _ *details) { p.Now[names] = "*" }, "not wait for a standby", false},
		"local without standbys":  {func(_, s, _ *details) { s.Now["synchronous_commit"] = "local" }, "", false},
		"a weaker confirmation":   {func(p, s, f *details) { all(names, "*")(p, s, f); s.Now["synchronous_commit"] = "remote_write" }, "less durable", false},
		"no fsync":                {func(_, s, _ *details) { s.Now["fsync"] = "off" }, "less durable", false},
		"a higher limit":          {func(_, s, f *details) { s.Now["max_connections"], f.Now["max_connections"] = "200", "200" }, "p could not replay", false},
		"a limit that all raise": {func(p, s, f *details) {
			s.Now["max_connections"], p.Next["max_connections"], f.Next["max_connections"] = "200", "200", "200"
		}, "f could not replay", true},
		"too few slots":             {func(_, s, _ *details) { s.Now["max_replication_slots"] = "1" }, "max_replication_slots of s is too low", false},
		"a slot's name is in use":   {func(_, s, _ *details) { s.Slots = []heldSlot{{Name: "f", Active: true}} }, "another standby uses the slot f", false},
		"TLS is missing":            {func(_, _, f *details) { f.RequiresTLS = true }, "only with TLS", false},
		"a stream without an agent": {func(p, _, _ *details) { p.Clients = append(p.Clients, consumer{Name: "barman"}) }, "barman (local) streams", false},
		"an accepted stream":        {func(p, _, _ *details) { p.Clients = append(p.Clients, consumer{Name: "x", Slot: "known"}) }, "", false},
	} {
		usual := map[string]string{"fsync": "on", "full_page_writes": "on", "synchronous_commit": "on", "wal_level": "replica", "archive_mode": "off",
			"max_connections": "100", "max_wal_senders": "10", "max_replication_slots": "10"}
		var members [3]details
		var profiles [3]handover.Profile
		for i, node := range []string{"p", "s", "f"} {
			members[i], profiles[i].Node = details{Now: maps.Clone(usual), Next: map[string]string{}, Name: node, Slot: node}, node
		}
		members[0].Clients = []consumer{{Name: "s", Slot: "s"}, {Name: "f", Slot: "f"}}
		c.change(&members[0], &members[1], &members[2])
		for i := range members {
			profiles[i].SetDetails(members[i])
		}
		m := &mover{file: &driver.HandOverConfig{Accept: []string{"consumer:known"}}}
		got := m.Judge(handover.Move{Primary: profiles[0], Successor: profiles[1], Followers: profiles[2:]})
		if len(got) != min(len(c.want), 1) || len(got) > 0 && (!strings.Contains(got[0].Cause, c.want) || got[0].Passing != c.passing) {
			t.Errorf("%s: want %q, passing: %t; got %+v", name, c.want, c.passing, got)
		}
	}
}
