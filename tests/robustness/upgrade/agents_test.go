//go:build outside

package upgrade

import "github.com/replicante-io/playbooks/record"

// quick is agent configuration with an action that does nothing.
const quick = "actions: {work: {command: [/bin/true]}}\n" + healthy

const once = `
apiVersion: replicante.io/v1
kind: Playbook
metadata: {name: once}
spec:
  stages: [{name: work, health: {settle: 0s}, steps: [{name: work, action: external.agent.replicante.io/work}]}]
`

// startMixed starts an agent of each version in mixedCluster and in noPortCluster.
func (in *installation) startMixed() {
	in.T.Helper()
	for _, cluster := range []string{mixedCluster, noPortCluster} {
		for _, id := range []string{"previous", "this"} {
			agent, err := in.StartAgent(in.T.Context(), cluster, cluster+"-"+id, "a", quick)
			in.Must(err)
			in.T.Cleanup(agent.Kill)
			if id == "this" {
				in.replace(agent, in.this)
			}
		}
	}
}

// runOnMixed runs an action on each agent that startMixed has started.
func (in *installation) runOnMixed() {
	in.T.Helper()
	for _, cluster := range []string{mixedCluster, noPortCluster} {
		in.AwaitNodes(cluster, 2, record.StatusHealthy)
		in.AwaitState(in.StartRun(record.RunRequest{Playbook: "once", Cluster: cluster}).ID, record.RunDone)
	}
}
