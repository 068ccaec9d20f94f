package kafka

import (
	"syscall"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/replicante-io/playbooks/internal/agent/driver/recorded"
	"github.com/replicante-io/playbooks/record"
)

func TestEachFaultHasItsKeyAndMembers(t *testing.T) {
	kill := func(a *answers, ids ...int32) {
		for _, id := range ids {
			a.fetched(id, time.Minute, time.Minute)
		}
	}
	failing := func(err error) func(*answers) {
		return func(a *answers) {
			a.Cluster.ControllerID, a.Cluster.Brokers = 9, []kmsg.DescribeClusterResponseBroker{{NodeID: 9, Host: "c", Port: 1}}
			a.loseController(err)
		}
	}
	silence := func(ids ...int32) func(*answers) {
		return func(a *answers) { a.Node.Voters, a.SilentVoters = parseVoters("1@a:1,2@b:1,3@c:1"), ids }
	}
	for _, row := range []struct {
		name, recording           string
		change                    func(*answers)
		status, obstacles, writes string
	}{
		{"out of sync", "broker", func(a *answers) { a.Partitions[0].InSync = []int32{1, 2} }, "lag", "", ""},
		{"an offline directory", "broker", func(a *answers) { a.Partitions[0].InSync, a.Offline = []int32{1, 2}, []offlineDirectory{{Path: "/a"}} },
			"disk_offline disk_offline", "", ""},
		{"a broker and a voter are down", "broker-and-voter-down", nil, "", "needed_for_writes(down node 3; lacks 1) quorum_at_risk(down node 4; lacks 1)", ""},
		{"too few in sync", "broker", func(a *answers) { a.Partitions = a.Partitions[:1]; a.Partitions[0].InSync = []int32{3} },
			"", "needed_for_writes(unfit node 1, unfit node 2; lacks 2)", "too_few_replicas(unfit node 1, unfit node 2; lacks 1)"},
		{"partitions lack different brokers", "broker", func(a *answers) { a.Partitions[0].InSync, a.Partitions[1].InSync = []int32{1, 3}, []int32{2, 3} },
			"", "needed_for_writes(unfit node 1, unfit node 2)", ""},
		{"no leader", "broker", func(a *answers) {
			a.Quorum.Leader, a.Partitions, a.Partitions[0].Leader = 4, a.Partitions[:1], -1
			kill(a, 1)
		}, "unassigned", "", "unassigned(down node 1)"},
		{"no quorum, and unknown voters", "no-quorum", nil, "manager_lost", "manager_lost", ""},
		{"no quorum", "no-quorum", silence(2, 3), "no_quorum(down node 2, down node 3; lacks 1)", "no_candidate(down node 2, down node 3; lacks 1)", ""},
		{"an election after the loss of one voter", "no-quorum", silence(2), "manager_lost", "manager_lost", ""},
		{"the active controller is down", "controller", failing(syscall.ECONNREFUSED), "manager_lost(down c:1)", "manager_lost(down c:1)", ""},
		{"it rejects the login", "controller", failing(kerr.SaslAuthenticationFailed), "manager_lost(c:1)", "manager_lost(c:1)", ""},
	} {
		t.Run(row.name, func(t *testing.T) {
			a := recorded.Load[answers](t, row.recording)
			if row.change != nil {
				row.change(&a)
			}
			f := judge(a, testMaxLag)
			recorded.Values(t, f.Reasons, row.status)
			recorded.Values(t, f.Obstacles, row.obstacles)
			recorded.Values(t, []record.NodeReason{f.NoWrites}, row.writes)
		})
	}
}
