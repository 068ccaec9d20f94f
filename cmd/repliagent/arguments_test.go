package main

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/replicante-io/playbooks/api/client"
	"github.com/replicante-io/playbooks/record"
)

func argumentsAreCheckedBeforeAStart(t *testing.T, p *plane) {
	dir := t.TempDir()
	c := p.startNodes(t, "arguments", 2, lease, func(i int) string {
		return fmt.Sprintf("  make: {command: [touch, '%s/n%d-${args.mode}'], args: {mode: {choices: [%s]}}}", dir, i, []string{1: "fast, slow", 2: "fast"}[i])
	})
	const stage = "{name: work, health: none, %s steps: [{name: first, action: act}, {name: make, action: make, %s}]}"
	for _, test := range []struct{ stage, step, want string }{
		{"", "args: {mode: '${params.mode}'}", `the agent of node n2 would refuse step make of stage work. Reason: argument mode is "slow", but must be one of fast`},
		{"", "", "argument mode is missing"},
		{"", `args: {mode: "${secret('admin')}"}`, "cannot contain a secret"},
		{"rollback: [{name: undo, action: make, args: {mode: back}}], on_failure: rollback,", "args: {mode: fast}", "step undo"},
		{`targets: 'node.id == "n1"',`, "args: {mode: slow}", ""},
		{"", `args: {mode: slow}, when: 'node.id == "n1"'`, ""},
		{"", "args: {mode: '${results.work.first[node.id].payload.mode}'}", ""},
	} {
		text := "apiVersion: replicante.io/v1\nkind: Playbook\nmetadata: {name: arguments}\nspec:\n  params: [{name: mode, type: string, default: slow}]\n" +
			"  stages: [" + fmt.Sprintf(stage, test.stage, test.step) + "]\n"
		if _, err := p.api.Apply(t.Context(), []client.File{{Name: "playbook.yaml", Data: []byte(text)}}); err != nil {
			t.Fatalf("%v: %+v", err, err.(*client.Error).Problems)
		}
		start := record.RunRequest{Playbook: "arguments", Cluster: c.cluster}
		_, err := p.api.Plan(t.Context(), start)
		if (err == nil) != (test.want == "") || !strings.Contains(fmt.Sprint(err), test.want) {
			t.Errorf("%s: want the plan to say %q; got %v", test.step, test.want, err)
		}
		if test.want == "" {
			continue
		}
		if _, err := p.api.Start(t.Context(), start); !strings.Contains(fmt.Sprint(err), test.want) {
			t.Errorf("%s: want the start to say %q; got %v", test.step, test.want, err)
		}
	}
	if c.order() != "" {
		t.Errorf("want no node touched; got %s", c.order())
	}
	c.awaitRun(c.run("  stages: ["+fmt.Sprintf(stage, "", "args: {mode: fast}")+"]\n").ID, record.RunDone, "n1=DONE n2=DONE")
	if _, err := os.Stat(filepath.Join(dir, "n2-fast")); err != nil {
		t.Error(err)
	}
}
