package api_test

import (
	"context"
	"fmt"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/replicante-io/playbooks/internal/api"
	"github.com/replicante-io/playbooks/internal/api/view"
	"github.com/replicante-io/playbooks/record"
	"github.com/replicante-io/playbooks/store"
	"github.com/replicante-io/playbooks/tests/storetest"
)

// running returns a node such as "shop/1" with a datastore such as "redis 7.0.9". Its agent allows everything.
func running(name, datastore string, change ...func(*record.Node)) record.Node {
	n := record.Node{Present: true, Status: record.StatusHealthy, Upkeep: &record.Upkeep{}, Kinds: []string{record.ActionUpgrade, record.ActionRestart, record.ActionReboot}}
	n.ClusterID, n.NodeID, _ = strings.Cut(name, "/")
	n.Upkeep.Driver, n.StoreVersion, _ = strings.Cut(datastore, " ")
	for _, do := range change {
		do(&n)
	}
	return n
}

func needsRestart(n *record.Node) { n.Upkeep.NeedsRestart = "a library" }

func remediesOf(behind record.Behind) (lines []string) {
	for _, r := range behind.Remedies {
		line := fmt.Sprintf("%s %d in %d, %d not allowed", r.Action, r.Nodes, r.Clusters, r.NotAllowed)
		if r.Start != nil {
			line += fmt.Sprintf(": %s %s %v %v %s", r.Start.Playbook, r.Start.Cluster, r.Start.Nodes, r.Start.Params, r.Start.Where)
		}
		lines = append(lines, line)
	}
	return lines
}

func TestBehindListsOutdatedNodesAndRemedies(t *testing.T) {
	p, h := leading(t)
	p.Know(running("shop-a/1", "redis 7.0.15", needsRestart), running("shop-a/2", "redis 7.0.9"),
		running("shop-b/1", "redis 7.0.11", needsRestart), running("shop-b/2", "redis 7.0.2", func(n *record.Node) { n.Disabled = true }),
		running("legacy/1", "redis 6.2.14", func(n *record.Node) { n.Upkeep.NeedsReboot, n.Kinds = "a kernel", []string{record.ActionRestart} }),
		running("docs/1", "mongodb 7.0.9", func(n *record.Node) { n.Shards = []record.Shard{{Lag: &record.Lag{Value: 412, Unit: "seconds"}}} }),
		running("docs/2", "mongodb 7.0.9", func(n *record.Node) { n.Shards = []record.Shard{{Lag: &record.Lag{Value: 0.2, Unit: "seconds"}}} }),
		running("my/1", "mysql 8.0.36"), running("maria/1", "mysql 10.11.6", func(n *record.Node) { n.Attributes = record.Document{"flavor": "mariadb"} }),
		running("own/1", " 1.0"), running("own/2", " 1.1"), running("own2/1", " 0.5"))
	const restart, upgrade = "has(node.needs_restart) && node.needs_restart", "map[version:7.0.15] has(node.store_version) && node.store_version in "
	for query, want := range map[string]struct {
		nodes    string
		remedies []string
	}{
		"need=version": {"legacy/1 own/1 shop-a/2 shop-b/1", []string{"upgrade 2 in 2, 0 not allowed: builtin.upgrade shop-* [shop-a shop-b] " + upgrade + `["7.0.9", "7.0.11"]`}},
		"need=restart": {"shop-a/1 shop-b/1", []string{"restart 2 in 2, 0 not allowed: builtin.restart shop-* [] map[] " + restart}},
		"need=reboot":  {"legacy/1[reboot]", []string{"reboot 0 in 0, 1 not allowed"}},
		"need=lag":     {"docs/1", nil},
		"find=P-B": {"shop-b/1", []string{"upgrade 1 in 1, 0 not allowed: builtin.upgrade shop-b [] " + upgrade + `["7.0.11"]`,
			"restart 1 in 1, 0 not allowed: builtin.restart shop-b [] map[] " + restart}},
		"datastore=redis&version=7.0.9":   {"shop-a/2", []string{"upgrade 1 in 1, 0 not allowed: builtin.upgrade shop-a [] " + upgrade + `["7.0.9"]`}},
		"datastore=mongodb&version=7.0.9": {"docs/1 docs/2", nil},
		"selector=env=staging":            {"", nil},
	} {
		behind := into[record.Behind](t, ok(t, call(t, h, "GET", "/api/v1/behind?"+query, ""), 200))
		var nodes []string
		for _, n := range behind.Nodes {
			nodes = append(nodes, n.ClusterID+"/"+n.NodeID+strings.TrimSuffix(fmt.Sprint(n.NotAllowed), "[]"))
		}
		if got := strings.Join(nodes, " "); got != want.nodes || fmt.Sprint(remediesOf(behind)) != fmt.Sprint(want.remedies) {
			t.Errorf("%s: want %s with %q; got %s with %q", query, want.nodes, want.remedies, got, remediesOf(behind))
		}
	}
	all := into[record.Behind](t, ok(t, call(t, h, "GET", "/api/v1/behind?limit=2", ""), 200))
	if got, want := fmt.Sprint(len(all.Nodes), all.Total, all.Needs), "2 6 map[lag:1 reboot:1 restart:2 version:4]"; got != want {
		t.Errorf("want %s; got %s", want, got)
	}
	for _, query := range []string{"need=love", "limit=0", "limit=10001", "selector=env", "selector=env=a*"} {
		rejected(t, call(t, h, "GET", "/api/v1/behind?"+query, ""), 400, "bad_request")
	}
}

func TestAnOldServerStaysBehindWhileItIsDown(t *testing.T) {
	p, h := leading(t)
	p.Know(running("shop/1", "redis 7.2.7"), running("shop/2", "redis", func(n *record.Node) { n.Status, n.LastVersion = record.StatusUnavailable, "7.2.4" }))
	b := into[record.Behind](t, ok(t, call(t, h, "GET", "/api/v1/behind?need=version&find=shop", ""), 200))
	if len(b.Nodes) != 1 || b.Nodes[0].Version != "7.2.4" {
		t.Errorf("want the node with its last version; got %+v", b.Nodes)
	}
}

func TestAnAgentThatHasJustStartedIsNotCalledTooOld(t *testing.T) {
	p, h := leading(t)
	p.Know(running("shop/1", "", func(n *record.Node) { n.Status, n.Upkeep = record.StatusUnknown, nil }))
	b := into[record.Behind](t, ok(t, call(t, h, "GET", "/api/v1/behind?need=unknown_updates&find=shop", ""), 200))
	if len(b.Nodes) != 1 || b.Nodes[0].Updates.Unknown != "its agent is about to make its first status check" {
		t.Errorf("want the count unknown until the first status check; got %+v", b.Nodes)
	}
}

func TestEachCountHasTheAgeOfItsOldestFactAndUnknownIsNotZero(t *testing.T) {
	p, h := leading(t)
	lists, observed := record.Now().Add(-72*time.Hour), record.Now().Add(-80*time.Second)
	updates := func(count int) func(*record.Node) {
		return func(n *record.Node) {
			n.Kinds, n.Upkeep.Updates = []string{record.ActionPatch}, &record.Updates{Count: &count, ListsTS: new(lists.Add(time.Duration(count) * time.Hour))}
			n.ObservedTS, n.Shards = &observed, []record.Shard{{Lag: &record.Lag{Unit: "seconds"}}}
		}
	}
	p.Know(running("shop/1", "redis 7.0.15", updates(0)), running("shop/2", "redis 7.0.15", updates(5)), running("old/1", "redis 7.0.15"))
	ask := func(query string) record.Behind {
		return into[record.Behind](t, ok(t, call(t, h, "GET", "/api/v1/behind?"+query, ""), 200))
	}
	if b := ask("need=updates"); b.Total != 1 || b.UpdatesUnknown != 4 || !b.OldestTS[record.NeedUpdates].Equal(lists) || !b.OldestTS[record.NeedLag].Equal(observed) ||
		b.Remedies[0].Start.Playbook != "builtin.patch" {
		t.Errorf("want a patch for one node, unknown counts in the clusters demo and old, and the oldest times; got %+v", b)
	}
	if b := ask("need=unknown_updates&find=old"); b.Total != 1 || b.Nodes[0].Updates.Unknown == "" || !b.OldestTS[record.NeedUpdates].IsZero() {
		t.Errorf("want the reason, and no time for a count without facts; got %+v", b)
	}
}

func TestBehindRevealsNothingAboutHiddenClusters(t *testing.T) {
	s := secure(t)
	s.Know(running("demo/old", "redis 7.0.9"), running("other/new", "redis 7.0.15", needsRestart))
	if body := ok(t, s.as(t, "viewer", "GET", "/api/v1/behind", ""), 200).body; strings.Contains(body, "other") || strings.Contains(body, "7.0.15") || strings.Contains(body, "needs_restart") || !strings.Contains(body, `"needs":{}`) {
		t.Errorf("a viewer of demo reads %s", body)
	}
}

func TestARemedyNamesNoMoreClustersThanAStartTakes(t *testing.T) {
	p, h := leading(t)
	nodes := []record.Node{running("new/1", "redis 7.0.15")}
	for i := range view.MaxNamed + 3 {
		nodes = append(nodes, running(fmt.Sprintf("c%d/1", i), "redis 7.0.9"))
	}
	p.Know(nodes...)
	r := into[record.Behind](t, ok(t, call(t, h, "GET", "/api/v1/behind", ""), 200)).Remedies[0]
	if len(r.Start.Nodes) != view.MaxNamed || r.Nodes != view.MaxNamed || r.Later != 3 {
		t.Errorf("want %d clusters now and 3 later; got %d with %d nodes, and %d", view.MaxNamed, len(r.Start.Nodes), r.Nodes, r.Later)
	}
}

// slowNodes takes a second to list nodes.
type slowNodes struct {
	store.Store
	reads atomic.Int64
}

func (s *slowNodes) Nodes(ctx context.Context, cluster string, page store.Page) ([]record.Node, string, error) {
	s.reads.Add(1)
	time.Sleep(time.Second)
	return s.Store.Nodes(ctx, cluster, page)
}

func TestAllViewersShareOneReadOfTheNodes(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		slow := &slowNodes{Store: storetest.NewMemory()}
		surveyor := view.NewSurveyor(slow)
		for range 16 { // the loop takes 80 s of simulated time
			for range 20 {
				go func() {
					if _, err := surveyor.Survey(t.Context()); err != nil {
						t.Error(err)
					}
				}()
			}
			time.Sleep(5 * time.Second)
		}
		if got := slow.reads.Load(); got != 2 {
			t.Errorf("want the nodes read twice; got %d times", got)
		}
	})
}

func TestTheDryRunOfAnInvitationFailsWithoutAnAuthority(t *testing.T) {
	p, _ := leading(t)
	h := p.Replica("core-1", func(c *api.Config) { c.Authority = nil })
	rejected(t, call(t, h, "POST", "/api/v1/clusters/new/invitations/consequence", `{}`), 404, "no_authority")
}
