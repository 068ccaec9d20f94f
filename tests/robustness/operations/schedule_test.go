//go:build integration

package operations

import (
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/replicante-io/playbooks/api/client"
	"github.com/replicante-io/playbooks/record"
	"github.com/replicante-io/playbooks/tests/wait"
)

// schedule kills the leader just before a schedule is due.
func schedule(d *datastore) {
	d.serve(nodeFacts{id: "node-1"})
	d.apply(`
apiVersion: replicante.io/v1
kind: Playbook
metadata: {name: NAME}
spec:
  stages:
    - name: restart
      health: {settle: 0s}
      steps: [{name: restart, action: external.agent.replicante.io/restart}]
---
apiVersion: replicante.io/v1
kind: Schedule
metadata: {name: NAME}
spec: {playbook: NAME, cluster: NAME, cron: "* * * * *"}
`)
	s, err := d.Client.Schedule(d.T.Context(), d.cluster)
	d.Must(err)
	due := *s.NextTS
	time.Sleep(time.Until(due.Add(-50 * time.Millisecond)))
	d.killLeader()
	wait.For(d.T, "the due time to be decided", func() error {
		s, err := d.Client.Schedule(d.T.Context(), d.cluster)
		if err == nil && (len(s.Results) == 0 || s.Results[0].DueTS.Before(due)) {
			err = fmt.Errorf("it is not")
		}
		return err
	})
	if _, exit := d.replictl("schedule", "suspend", d.cluster); exit != 0 {
		d.T.Errorf("suspend ended with exit code %d", exit)
	}
	d.replictl("schedule", "get", d.cluster)
	s, err = d.Client.Schedule(d.T.Context(), d.cluster)
	d.Must(err)
	runs, err := d.Client.Runs(d.T.Context(), client.RunFilter{Cluster: d.cluster})
	d.Must(err)
	started := map[string]time.Time{} // due times, by run
	for _, result := range s.Results {
		if result.State == record.FiringStarted {
			started[result.RunID] = result.DueTS
		}
	}
	if !slices.ContainsFunc(slices.Collect(maps.Values(started)), due.Equal) || len(runs) != len(started) {
		d.T.Errorf("%d runs were started, and the due times have the results %+v", len(runs), s.Results)
	}
	for i := range runs {
		d.AwaitState(runs[i].ID, record.RunDone)
		if started[runs[i].ID].IsZero() {
			d.T.Errorf("the schedule does not know run %s", runs[i].ID)
		}
	}
	if begun := len(d.history()); begun != len(runs) {
		d.T.Errorf("%d restarts began in %d runs", begun, len(runs))
	}
}
