package dev_test

import (
	"strings"
	"testing"

	"github.com/replicante-io/playbooks/api/client"
	"github.com/replicante-io/playbooks/cmd/internal/dev"
	"github.com/replicante-io/playbooks/record"
)

// The check fails although the nodes of the batch itself are healthy.
func TestARunNamesThePartOfACheckThatIsFalseAndTheNodesThatItIsFalseFor(t *testing.T) {
	t.Parallel()
	text := `apiVersion: replicante.io/v1
kind: Playbook
metadata: {name: checked}
spec:
  params: [{name: zone, type: string, default: c}]
  stages:
    - name: work
      steps: [{name: work, action: agent.replicante.io/test.success}]
      health:
        timeout: 5s
        interval: 200ms
        check:
          up: 'node.status == "HEALTHY"'
          zones: 'nodes.all(n, n.attributes.zone != params.zone)'
`
	withDev(t, dev.Config{Agents: 3}, func(plane *client.Client) {
		if _, err := plane.Apply(t.Context(), []client.File{{Name: "checked.yaml", Data: []byte(text)}}); err != nil {
			t.Fatal(err)
		}
		run, err := plane.Start(t.Context(), record.RunRequest{Playbook: "checked", Cluster: dev.Cluster})
		if err != nil {
			t.Fatal(err)
		}
		run = follow(t, plane, run.ID)
		const why = "Check zones is false for node-3. Values for node node-3: n.attributes.zone is c, params.zone is c."
		failed, err := plane.RunNodes(t.Context(), run.ID, []string{"FAILED"}, 0)
		if err != nil {
			t.Fatal(err)
		}
		if want := "the batch did not pass its health check within 5s. " + why; len(failed) != 1 || !strings.HasPrefix(failed[0].Error.Message, want) {
			t.Errorf("these failed: %+v\nwant node-1: %s", failed, want)
		}
		if run.State != record.RunFailed || !strings.Contains(run.Error.Message, why) {
			t.Errorf("the run ended %s: %+v", run.State, run.Error)
		}
		events, err := plane.Events(t.Context(), run.ID, 0)
		if err != nil {
			t.Fatal(err)
		}
		var waits []string
		for _, e := range events {
			if message, _ := e.Data["message"].(string); e.Type == record.EventRunWaiting && e.Data["for"] == string(record.WaitGate) {
				if e.Data["until"] == nil {
					t.Errorf("the wait has no end: %+v", e)
				}
				waits = append(waits, message)
			}
		}
		if len(waits) == 0 || !strings.HasPrefix(waits[0], "the batch has not passed its health check yet. "+why) || !strings.Contains(waits[0], "times out at ") {
			t.Errorf("waits: %q", waits)
		}
	})
}
