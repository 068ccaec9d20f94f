package main

import (
	"strings"
	"testing"

	"github.com/replicante-io/playbooks/cmd/replictl/internal/exit"
	"github.com/replicante-io/playbooks/record"
	"github.com/replicante-io/playbooks/tests/apitest"
)

func TestAMistypedNameIsFollowedByTheOneThatWasMeant(t *testing.T) {
	d := newOperator(t)
	const head = "---\napiVersion: replicante.io/v1\n"
	d.write(d.file, apitest.Playbook+head+"kind: Schedule\nmetadata: {name: nightly}\nspec: {playbook: restart, cluster: demo, cron: '@daily'}\n"+
		head+"kind: Freeze\nmetadata: {name: sales}\nspec: {clusters: [orders]}\n")
	run := d.start()
	d.ok("context", "set", "production", "--server", d.url)
	for typed, want := range map[string]string{
		"run start restrat":              "did you mean restart?\n  to see what is stored: replictl playbook list\n",
		"playbook get Restart":           "did you mean restart?",
		"run start restart --revision 9": "replictl playbook revisions restart\n",
		"run list --playbook restrat":    "did you mean restart?",
		"schedule suspend nighty":        "did you mean nightly?",
		"freeze delete sale":             "did you mean sales?",
		"node get NODE-1":                "\"demo\"; did you mean node-1?\n",
		"node disable node2":             "did you mean node-2?",
		"node enable node-03":            "did you mean node-3?",
		"node disable node-9":            "of cluster \"demo\"\n", // no hint: a different number is not a typo
		"node get node-1 --cluster dmeo": "did you mean demo?\n  to see the clusters with known nodes: replictl cluster list\n",
		"inventory --cluster dmeo":       "replictl cluster list\n",
		"run logs last NODE-1":           "did you mean node-1?\n  to see the nodes of the run: replictl run nodes " + run.ID,
		"run get restart":                "replictl run list --playbook restart\n",
		"context use prodution":          "did you mean production?",
		"context delete prodution":       "did you mean production?",
		"leader --context prodution":     "did you mean production?",
		"auth can-i strat":               "PERMISSION must be one of",
		"auth bind opertor --user bob":   "ROLE must be one of",
	} {
		if s := d.run(strings.Fields(typed)...); !strings.Contains(s.err, want) || strings.Contains(s.err, "apply -f") {
			t.Errorf("%s: wanted %q:\n%s", typed, want, s.err)
		}
	}
	d.fails(exit.Error, "replictl apply -f FILE", "run", "start", "backup")
	d.ok("run", "list", "--playbook", "restrat")
}

func TestLastIsTheNewestRunOfTheClusterThatIsNamed(t *testing.T) {
	d := newOperator(t)
	run := d.start()
	d.Nodes("orders", "db-1")
	t.Setenv("RCTL_CLUSTER", "orders")
	if got := read[record.Run](t, d.ok("run", "get", "last", "--cluster", "demo", "-o", "json")); got.ID != run.ID {
		t.Errorf("the last run is %s, not %s", got.ID, run.ID)
	}
	d.fails(exit.Error, "there is no run of cluster orders", "run", "cancel", "last", "-c", "orders")
	d.fails(exit.Usage, "Remove the flag", "run", "cancel", run.ID, "-c", "orders")
	d.fails(exit.Error, "did you mean demo?", "run", "get", "last", "-c", "dmeo")
}
