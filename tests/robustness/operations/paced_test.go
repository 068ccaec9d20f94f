//go:build integration

package operations

import (
	"strings"
	"time"

	"github.com/replicante-io/playbooks/record"
	"github.com/replicante-io/playbooks/tests/wait"
)

const pacedPlaybook = `
apiVersion: replicante.io/v1
kind: Playbook
metadata: {name: NAME}
spec:
  params:
    - {name: batch, type: int, min: 1, max: 2, default: 1}
    - {name: time, type: duration, min: 0s, max: 1m, default: 1m}
  stages:
    - {name: soak, batch: "100%", health: none, steps: [{name: rest, sleep: 5s}]}
    - name: restart
      confirmation: {message: 'restart ${params.batch} at a time?'}
      batch: ${params.batch}
      batch_pause: ${params.time}
      health: {settle: "${params.time}", interval: 200ms}
      steps: [{name: restart, action: restart}]
`

// paced tests a run that sleeps during a change of leader, waits for its requester, and then restarts nodes at the pace that its
// params set.
func paced(d *datastore) {
	var nodes []nodeFacts
	for _, id := range nodeIDs(4) {
		nodes = append(nodes, nodeFacts{id: id})
	}
	d.serve(nodes...)
	d.apply(pacedPlaybook)
	says := func(code int, want string, args ...string) {
		d.T.Helper()
		if printed, exit := d.replictl(args...); exit != code || !strings.Contains(printed, want) {
			d.T.Errorf("want exit code %d and %q; got %d", code, want, exit)
		}
	}
	says(1, "param batch: must be at most 2, not 3", "run", "start", d.cluster, "-p", "batch=3")
	says(0, "rest: sleeps for 5s", "plan", d.cluster)
	id := d.startRun(d.cluster, "-p", "batch=2", "-p", "time=0s")
	wait.Until(d.T, "the run has begun to sleep", func() bool { return d.Run(id).Stages[0].Batch > 0 })
	d.killLeader()
	says(6, "run confirm "+id+" --stage restart", "run", "watch", id)
	if soak := d.Run(id).Stages[0]; soak.EndTS.Sub(*soak.StartTS) < 5*time.Second {
		d.T.Errorf("want a sleep of 5s; got %s", soak.EndTS.Sub(*soak.StartTS))
	}
	says(1, "It waits for a confirmation", "run", "approve", id)
	says(0, "restart 2 at a time?", "run", "confirm", id)
	if run := d.AwaitState(id, record.RunDone); run.Stages[1].Batch != 2 {
		d.T.Errorf("want 4 nodes in 2 batches; got %d batches", run.Stages[1].Batch)
	}
	says(0, "confirm-run", "audit", "--run", id, "-o", "json")
}
