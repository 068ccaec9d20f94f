package mysql

import (
	"slices"
	"testing"

	"github.com/replicante-io/playbooks/internal/agent/driver"
	"github.com/replicante-io/playbooks/record"
)

var bootstraps = setOwn(clusterAddress, "gcomm://")

// otherTwo returns the answers of node 2, in a component without node 1.
func otherTwo(t *testing.T, edits ...func(*answers)) answers {
	return load(t, "galera", "last-node", append(changes{setOwn("server_id", "2"), setOwn("wsrep_cluster_size", "2"),
		setOwn("wsrep_incoming_addresses", "127.0.0.1:3302,127.0.0.1:3303")}, edits...)...)
}

func TestOnlyRelatedServersAreASplit(t *testing.T) {
	primary := func(edits ...func(*answers)) answers { return load(t, "mariadb", "primary", edits...) }
	founder := func(edits ...func(*answers)) answers {
		return load(t, "galera", "last-node", append(edits, bootstraps)...)
	}
	promote := func(a *answers) { a.FormerSources = relatives{}.with(*a, 0).Sources; a.Own.Links = nil }
	replica := func(edits ...func(*answers)) answers { return load(t, "mariadb", "replica", edits...) }
	writable, nameless := setOwn("read_only", "OFF"), setOwn("hostname", "localhost")
	wiped := func(a *answers) {
		a.Own.Variables["wsrep_cluster_state_uuid"], a.Own.Variables["wsrep_provider_options"] = "new", "base_host = 127.0.0.1; base_port = 4561; x = y"
		a.Own.Variables.keepBaseAddress()
	}
	synced := load(t, "galera", "synced")
	for _, row := range []struct {
		name  string
		a, b  answers
		split bool
	}{
		{"a promoted replica", primary(), replica(writable, promote), true},
		{"a writable replica", primary(), replica(writable), false},
		{"a replica that never connected", primary(), replica(writable, setLink("replica_io_running", "Connecting"), promote), false},
		{"a fenced old primary", primary(setOwn("read_only", "NO_LOCK")), replica(writable, promote), false},
		{"clones of an image", primary(), primary(setOwn("hostname", "other")), false},
		{"identical clones", primary(), primary(), false},
		{"one Galera cluster", synced, answers{Own: synced.Nodes[0].Server}, false},
		{"a bootstrap", otherTwo(t), founder(), true},
		{"a bootstrap without addresses", otherTwo(t, setOwn("wsrep_incoming_addresses", "AUTO,AUTO")), founder(setOwn("wsrep_incoming_addresses", "AUTO")), true},
		{"a wiped node", otherTwo(t), founder(wiped), true},
		{"loopback on two machines", otherTwo(t), founder(wiped, setOwn("hostname", "other")), false},
		{"two machines named localhost", otherTwo(t, nameless), founder(wiped, nameless), false},
		{"a node that is cut off", synced, load(t, "galera", "cut-off"), false},
	} {
		sides := map[string]*record.Side{}
		for node, a := range map[string]answers{"a": row.a, "b": row.b} {
			if side := judge(a, testOptions, new(history), testTime).Side; side != nil {
				sides[node] = side
			}
		}
		if splits := record.FindSplits(sides); (len(splits) > 0) != row.split || row.split && !slices.Equal(splits[0].Strays, []string{"b"}) {
			t.Errorf("%s: want split %t; got %+v", row.name, row.split, splits)
		}
	}
}

func TestAFounderIsUnhealthyOnlyBesideAnotherPrimaryComponent(t *testing.T) {
	beside := func(edits ...func(*answers)) func(*answers) {
		return func(a *answers) { a.Absent = []reply{{Refused: true}, {Server: otherTwo(t, edits...).Own}} }
	}
	stray, alone := want{Status: unhealthy, Reason: "cluster of its own…" + clusterAddress}, want{HandOverMode: driver.Alone}
	for name, row := range map[string]struct {
		changes changes
		want    want
	}{
		"an empty address":          {changes{bootstraps, beside()}, stray},
		"a forced bootstrap":        {changes{beside()}, stray},
		"the others are down":       {changes{bootstraps, func(a *answers) { a.Absent = []reply{{Refused: true}} }}, alone},
		"the others are cut off":    {changes{bootstraps, beside(setOwn("wsrep_cluster_status", "non-Primary"))}, alone},
		"a node has just joined":    {changes{bootstraps, beside(setOwn("wsrep_incoming_addresses", "127.0.0.1:3300,127.0.0.1:3301"))}, alone},
		"a cluster of another name": {changes{bootstraps, beside(setOwn("wsrep_cluster_name", "other"))}, alone},
	} {
		t.Run(name, func(t *testing.T) {
			row.want.Check(t, judge(load(t, "galera", "last-node", row.changes...), testOptions, new(history), testTime))
		})
	}
}

func TestAbsentNodesAreAskedOnlyIfTheyCouldBeARival(t *testing.T) {
	all := relatives{}.with(load(t, "galera", "synced", bootstraps), 0)
	for name, row := range map[string]struct {
		known      relatives
		now        answers
		size, want int
	}{
		"alone":              {all, load(t, "galera", "last-node", bootstraps), 0, 2},
		"alone on purpose":   {all, load(t, "galera", "last-node", bootstraps), 1, 0},
		"in the majority":    {all, load(t, "galera", "node-left"), 0, 0},
		"with only its list": {relatives{}, load(t, "galera", "last-node", setOwn(clusterAddress, "gcomm://a,b:4567,localhost")), 0, 2},
	} {
		if got := row.known.with(row.now, row.size).absentNodes(row.now.Own); len(got) != row.want {
			t.Errorf("%s: want %d nodes; got %v", name, row.want, got)
		}
	}
}
