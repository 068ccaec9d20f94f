package dev_test

import (
	"slices"
	"strings"
	"testing"

	"github.com/replicante-io/playbooks/api/client"
	"github.com/replicante-io/playbooks/cmd/internal/dev"
	"github.com/replicante-io/playbooks/internal/agent"
	"github.com/replicante-io/playbooks/record"
)

func TestTheFirstStartStoresTheExamplesAndNoOther(t *testing.T) {
	t.Parallel()
	data := t.TempDir()
	revisions := func(plane *client.Client) (found []int64) {
		stored, err := plane.Playbooks(t.Context())
		if err != nil {
			t.Fatal(err)
		}
		for _, p := range stored {
			found = append(found, p.Revision)
		}
		return found
	}
	withDev(t, dev.Config{Agents: 1, Data: data}, func(plane *client.Client) {
		if got := revisions(plane); !slices.Equal(got, []int64{1, 1, 1, 1}) {
			t.Errorf("after the first start there are revisions %v", got)
		}
		run, err := plane.Start(t.Context(), record.RunRequest{Playbook: "rolling-restart", Cluster: dev.Cluster, Params: map[string]any{"ticks": 0}})
		if err != nil {
			t.Fatal(err)
		}
		if run = follow(t, plane, run.ID); run.State != record.RunDone {
			t.Errorf("the run ended %s: %+v", run.State, run.Error)
		}
		applyExample(t, plane, "rolling-restart") // differs from the stored example in its health checks
	})
	withDev(t, dev.Config{Agents: 1, Data: data}, func(plane *client.Client) {
		if got := revisions(plane); !slices.Equal(got, []int64{1, 1, 1, 2}) {
			t.Errorf("after a change and another start there are revisions %v", got)
		}
	})
}

// This test is not parallel. Another test unpacks the same data directory, and dev locks each installation machine-wide.
func TestADirectoryThatWasUsedGetsNoExamples(t *testing.T) {
	data := unpack(t, "testdata/first-version.tar.gz")
	withDev(t, dev.Config{Agents: 12, Data: data}, func(plane *client.Client) {
		stored, err := plane.Playbooks(t.Context())
		if err != nil || slices.ContainsFunc(stored, func(p record.Playbook) bool { return p.Name == "approved-stage" }) {
			t.Errorf("want no examples; got %+v, %v", stored, err)
		}
	})
}

// The playbook refers to an agent's command by the short name from the agent's config.
func TestACommandIsNamedAsInTheConfigurationAndKnowsItsRun(t *testing.T) {
	t.Parallel()
	address := etcdAddress(t)
	guest(t, address, agent.Config{NodeID: "redis-1", Actions: map[string]agent.Command{
		"restart-redis": shell(`echo "$REPLICANTE_ACTION_KIND $REPLICANTE_RUN_ID $REPLICANTE_STAGE $REPLICANTE_STEP"`)}})
	withDev(t, dev.Config{Etcd: address}, func(plane *client.Client) {
		joined(t, plane, 1)
		run, err := startOwn(t, plane, "short", "    - {name: one, health: none, steps: [{name: restart, action: restart-redis}]}\n")
		if err != nil {
			t.Fatal(err)
		}
		if run = follow(t, plane, run.ID); run.State != record.RunDone {
			t.Fatalf("want the run DONE; got %s %+v", run.State, run.Error)
		}
		node, err := plane.RunNode(t.Context(), run.ID, "redis-1")
		if want := "external.agent.replicante.io/restart-redis " + run.ID + " one restart\n"; err != nil || node.Actions[0].StdoutTail != want {
			t.Errorf("it printed %q, not %q; %v", node.Actions[0].StdoutTail, want, err)
		}
		_, err = startOwn(t, plane, "typo", "    - {name: one, health: none, steps: [{name: restart, action: restrat-redis}]}\n")
		if err == nil || !strings.Contains(err.Error(), "No node knows action restrat-redis of step restart (stage one). Did you mean restart-redis?") {
			t.Errorf("a typo: %v", err)
		}
	})
}
