package patroni

import (
	"slices"
	"testing"

	"github.com/replicante-io/playbooks/internal/agent/driver/recorded"
	"github.com/replicante-io/playbooks/record"
)

func TestEachFaultHasItsKeyAndMembers(t *testing.T) {
	stop := func(name string) func(*recording) {
		return func(r *recording) { r.Statuses[name] = &status{State: "stopped", Role: "replica"} }
	}
	for _, row := range []struct {
		name, recording           string
		change                    func(*recording)
		status, obstacles, writes string // obstacles ends with those that need an operator
	}{
		{"stopped and paused", "stopped-and-paused", nil, "server_down", "failover_paused failover_paused", ""},
		{"Patroni is down too", "store-dead", func(r *recording) { r.Own, r.Down = nil, "Patroni is down" }, "server_down", "", ""},
		{"no DCS", "store-dead", nil, "manager_lost", "manager_lost", ""},
		{"paused", "leader", func(r *recording) { r.Cluster.Pause = true }, "", "failover_paused failover_paused", ""},
		{"both replicas lag", "leader-replicas-behind", nil, "", "no_candidate(unfit pg-2, unfit pg-3; lacks 1)", ""},
		{"one is down, and one is tagged", "leader", all(stop("pg-2"), tagged("nofailover", true, "pg-3")), "", "no_candidate(down pg-2, pg-3; lacks 1)", ""},
		{"both are tagged", "leader", tagged("nofailover", true, "pg-2", "pg-3"), "", "no_candidate(pg-2, pg-3)", ""},
		{"the leader is dead", "replica-leader-dead", func(r *recording) { r.Signs.Outages = map[string]string{"pg-1": "is down"} },
			"primary_lost(down pg-1)", "primary_lost(down pg-1)", "primary_lost(down pg-1)"},
		{"only its Patroni is dead", "replica-leader-dead", func(r *recording) { r.Signs = writeEvidence{} }, "primary_lost(unfit pg-1)", "primary_lost(unfit pg-1)", ""},
		{"no leader", "replica", all(stop("pg-1"), loseLeaderLock), "no_leader", "no_leader", "no_leader"},
		{"no stream", "replica", func(r *recording) { r.Statuses["pg-1"].Streams = nil }, "not_replicating(pg-2)", "", ""},
		{"the other replica is dead", "last-replica", nil, "", "last_copy(down pg-3; lacks 1)", ""},
		{"the other replica rejects TLS", "last-replica", func(r *recording) { r.Errors["pg-3"] = "tls: bad certificate" }, "", "last_copy(pg-3)", ""},
		{"the stand-in is dead", "strict-last-replica", nil, "", "needed_for_writes(down pg-3; lacks 1)", ""},
		{"commits wait", "strict-leader", func(r *recording) { r.Own.Streams = nil },
			"too_few_replicas(lacks 1)", "no_candidate(unfit pg-2, unfit pg-3; lacks 1)", "too_few_replicas(unfit pg-2; lacks 1)"},
		{"replay is paused", "replica-behind", func(r *recording) { r.Own.Log.Paused = true }, "replay_paused", "replay_paused", ""},
	} {
		t.Run(row.name, func(t *testing.T) {
			a := load(t, row.recording, row.change)
			f := judge(a)
			judgeWrites(a, &f)
			recorded.Values(t, f.Reasons, row.status)
			recorded.Values(t, slices.Concat(f.Obstacles, f.Lasting), row.obstacles)
			recorded.Values(t, []record.NodeReason{f.NoWrites}, row.writes)
		})
	}
}

func TestNobodyAdvisesResumingBesideASecondPrimary(t *testing.T) {
	for _, name := range []string{"leader", "replica"} {
		f := judge(load(t, name, func(r *recording) {
			r.Cluster.Pause, r.Statuses["pg-3"].Role = true, "primary"
		}))
		paused := slices.DeleteFunc(slices.Concat(f.Obstacles, f.Lasting), func(r record.NodeReason) bool { return r.Key != record.ReasonFailoverPaused })
		if len(paused) != 1 || paused[0].Advice != "" {
			t.Errorf("%s: want the pause without advice; got %+v", name, paused)
		}
	}
}
