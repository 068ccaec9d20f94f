package checkup

import (
	"context"
	"strings"
	"testing"

	"github.com/replicante-io/playbooks/record"
	"github.com/replicante-io/playbooks/text"
)

func checkEnding(t *testing.T, gaps []record.RedundancyGap, want string) {
	t.Helper()
	if got := "|" + strings.Join(text.Redundancy(&record.Redundancy{Gaps: gaps}), "|"); !strings.HasSuffix(got, want) {
		t.Errorf("want %q at the end; got %q", want, got)
	}
}

const survives = "|the control plane would survive the loss of one machine"

func TestAQuorumMustOutliveEachMachine(t *testing.T) {
	for members, want := range map[string]string{
		"a:1 b:1 c:1":                 survives,
		"a:1 b:1 c:1 d:1 down:1":      survives,
		"a:1 b:1 c:1 d:1 arbiter:1":   survives,
		"a:1 b:1":                     "would NOT survive the loss of one machine|MongoDB cannot spare a, b",
		"a:1 https://A:2 c:1":         "cannot spare a",
		"a:1 b:1 arbiter:1":           "cannot spare a, b",
		"a:1 b:1 down:1":              "cannot spare a, b; not serving: down:1",
		"127.0.0.2:1 [::1]:1 other:1": "cannot spare localhost",
	} {
		checkEnding(t, quorumGaps(t.Context(), record.PartMongoDB, func(context.Context) (voters []record.Voter, _ error) {
			for address := range strings.FieldsSeq(members) {
				voters = append(voters, record.Voter{Address: address, Serves: address != "down:1", Arbiter: address == "arbiter:1"})
			}
			return voters, nil
		}), want)
	}
}

func TestAQuorumThatCannotBeReadIsNotShownAsFine(t *testing.T) {
	gaps := quorumGaps(t.Context(), record.PartEtcd, func(context.Context) ([]record.Voter, error) { return nil, context.DeadlineExceeded })
	checkEnding(t, gaps, "unknown whether "+survives[1:]+"|etcd not checked: context deadline exceeded")
}

func TestOneReadyReplicaOnAnotherMachineIsEnough(t *testing.T) {
	replicas := []Replica{{URL: "https://a"}, {URL: "https://b"}}
	checkEnding(t, replicaGaps(replicas, []answer{{}, {}}), survives)
	checkEnding(t, replicaGaps(replicas, []answer{{}, {err: context.DeadlineExceeded}}), "replicore cannot spare a; not serving: https://b")
}

func TestAnAgentMustKnowASecondServer(t *testing.T) {
	for known, want := range []string{"unknown whether " + survives[1:] + "|agents not checked: older versions do not report how many servers they know",
		"only one server is known to c/n; list all of them in repliagent.yaml", survives} {
		var agents agentCount
		agents.add(&record.Node{ClusterID: "c", NodeID: "n", Present: true, KnownServers: known})
		checkEnding(t, agents.gaps(), want)
	}
}
