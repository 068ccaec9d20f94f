//go:build outside

package upgrade

import (
	"net/http"
	"strings"

	"github.com/replicante-io/playbooks/internal/transport"
	"github.com/replicante-io/playbooks/membership"
	"github.com/replicante-io/playbooks/record"
	"github.com/replicante-io/playbooks/tests/robustness/cluster"
	"github.com/replicante-io/playbooks/tests/wait"
)

// quick is agent configuration with an action that does nothing.
const quick = "actions: {work: {command: [/bin/true]}}\n" + healthy

const once = `
apiVersion: replicante.io/v1
kind: Playbook
metadata: {name: once}
spec:
  stages: [{name: work, health: {settle: 0s}, steps: [{name: work, action: external.agent.replicante.io/work}]}]
`

// launchWithoutPort starts an agent without a port while all replicas run the previous version. It waits until the agent logs why it
// cannot register. It returns nil if the previous version already supports such agents.
func (in *installation) launchWithoutPort() *cluster.Member {
	in.T.Helper()
	request, err := http.NewRequestWithContext(in.T.Context(), http.MethodGet, in.Replicas[0].URL+membership.RelayPath, nil)
	in.Must(err)
	request.Header = http.Header{"Connection": {"Upgrade"}, "Upgrade": {transport.ProtocolAgent}}
	answer, err := http.DefaultClient.Do(request)
	in.Must(err)
	in.Must(answer.Body.Close())
	if answer.StatusCode != http.StatusUpgradeRequired {
		in.T.Logf("the previous version answers %s to an agent without a port: its wait is not tested", answer.Status)
		return nil
	}
	agent, err := in.LaunchAgent(in.T.Context(), noPortCluster, "first", "a", quick)
	in.Must(err)
	in.T.Cleanup(agent.Kill)
	in.awaitPrinted(agent, in.Replicas[0].URL+" cannot reach an agent without a port: upgrade all replicore processes")
	return agent
}

// waitsForUpgrade checks that an upgraded replica refuses the agent too, and names a replica that is not upgraded.
func (in *installation) waitsForUpgrade(agent *cluster.Member) {
	in.T.Helper()
	in.Must(agent.Terminate(stopTimeout)) // restart the agent, because it rarely logs a persistent failure again
	in.Must(agent.Launch())
	in.awaitPrinted(agent, "refuses: replicore process core-")
	if nodes, _ := in.Client.Nodes(in.T.Context(), noPortCluster); len(nodes) > 0 || strings.Contains(agent.LogTail(), "node registered") {
		in.T.Errorf("an agent without a port has registered before all replicas can reach it: %+v", nodes)
	}
}

// worksWithoutPort checks that the waiting agent registers by itself, and runs an action. Then it stops the agent.
func (in *installation) worksWithoutPort(agent *cluster.Member) {
	in.T.Helper()
	in.runOnce(noPortCluster, 1)
	in.Must(agent.Terminate(stopTimeout))
}

// startMixed starts the agents of mixedCluster.
func (in *installation) startMixed() {
	in.T.Helper()
	for _, id := range []string{"previous", "this"} {
		agent, err := in.StartAgent(in.T.Context(), mixedCluster, id, "a", quick)
		in.Must(err)
		in.T.Cleanup(agent.Kill)
		if id == "this" {
			in.replace(agent, in.this)
		}
	}
}

// runOnce waits until a cluster has the given number of healthy nodes, and runs an action on each.
func (in *installation) runOnce(cluster string, nodes int) {
	in.T.Helper()
	in.AwaitNodes(cluster, nodes, record.StatusHealthy)
	in.AwaitState(in.StartRun(record.RunRequest{Playbook: "once", Cluster: cluster}).ID, record.RunDone)
}

func (in *installation) awaitPrinted(m *cluster.Member, text string) {
	in.T.Helper()
	wait.For(in.T, "the log of "+m.Name, func() error { return m.Printed(text) })
}
