package checkup

import (
	"context"
	"strings"
	"testing"

	"github.com/replicante-io/playbooks/internal/text"
	"github.com/replicante-io/playbooks/record"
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
		var voters []record.Voter
		for address := range strings.FieldsSeq(members) {
			voters = append(voters, record.Voter{Address: address, Serves: address != "down:1", Arbiter: address == "arbiter:1"})
		}
		checkEnding(t, quorumGaps(record.PartMongoDB, voters, nil), want)
	}
}

func TestAQuorumThatCannotBeReadIsNotShownAsFine(t *testing.T) {
	gaps := quorumGaps(record.PartEtcd, nil, context.DeadlineExceeded)
	checkEnding(t, gaps, "unknown whether "+survives[1:]+"|etcd not checked: context deadline exceeded")
}

func TestOneReadyReplicaOnAnotherMachineIsEnough(t *testing.T) {
	replicas := []Replica{{URL: "https://a"}, {URL: "https://b"}}
	checkEnding(t, replicaGaps(replicas, []answer{{}, {}}), survives)
	checkEnding(t, replicaGaps(replicas, []answer{{}, {err: context.DeadlineExceeded}}), "replicore cannot spare a; not serving: https://b")
}

func TestAnAgentMustKnowASecondServer(t *testing.T) {
	const single = "only one server is known to c/n; an agent that dials out discovers the others by itself, and only one with a port needs them in repliagent.yaml"
	unknown := "unknown whether " + survives[1:] + "|agents not checked: "
	for known, want := range map[string]string{
		"":               unknown + "c/n does not report which servers it knows",
		"a:1":            single,
		"balancer:1":     single,
		"a:1 a:2":        single,
		"a:1 down:1":     single,
		"a:1 alias:1":    unknown + "c/n relies on alias:1, which no running server advertises",
		"a:1 b:1":        survives,
		"gone:1 a:1 b:1": survives,
	} {
		var agents agentCount
		agents.addServers([]record.Voter{{Address: "https://me:secret@A:1/", Serves: true}, {Address: "a:2", Serves: true}, {Address: "b:1", Serves: true}, {Address: "down:1"}})
		agents.add(&record.Node{ClusterID: "c", NodeID: "n", Present: true, KnownServers: strings.Fields(known)})
		checkEnding(t, agents.gaps(), want)
	}
}
