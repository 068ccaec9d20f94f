package main

import (
	"errors"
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

func secretsReachOnlyTheirActions(t *testing.T, p *plane) {
	dir := t.TempDir()
	if err := os.WriteFile(filepath.Join(dir, "pw"), []byte("hunter2"), 0o600); err != nil {
		t.Fatal(err)
	}
	file := func(line string) string {
		return fmt.Sprintf("  say:\n    command: [sh, -c, 'echo $REPLICANTE_ARG_A >>%s/log']\n    %s\nsecrets: {admin: {file: %[1]s/pw}, chat: {file: %[1]s/pw}}\n", dir, line)
	}
	c := p.startNodes(t, "secrets", 2, lease, func(i int) string {
		return "# end\n" + file([]string{1: "secrets: [admin, chat]", 2: "secrets: [chat]"}[i])
	})
	const (
		say  = `{name: say, action: say, args: {a: "${secret('admin')}"}}`
		act  = "{name: act, action: act}"
		line = "secrets: [admin, chat]"
	)
	stage := func(rest string) string { return "  stages: [{name: work, health: none, " + rest + "}]\n" }
	plan := func(spec string) error {
		text := "apiVersion: replicante.io/v1\nkind: Playbook\nmetadata: {name: secrets}\nspec:\n" + spec
		if _, err := p.api.Apply(t.Context(), []client.File{{Name: "playbook.yaml", Data: []byte(text)}}); err != nil {
			t.Fatalf("%v: %+v", err, err.(*client.Error).Problems)
		}
		_, err := p.api.Plan(t.Context(), record.RunRequest{Playbook: "secrets", Cluster: c.cluster})
		return err
	}
	for name, spec := range map[string]string{
		"a step":            stage("steps: [" + say + "]"),
		"a rollback":        stage("steps: [" + act + "], on_failure: rollback, rollback: [" + say + "]"),
		"a cleanup":         stage("steps: [" + act + ", " + strings.Replace(say, "{name", "{always: true, name", 1) + "]"),
		"maintenance":       "  maintenance: {enter: {steps: [" + act + "]}, exit: {steps: [" + say + "]}}\n" + stage("steps: ["+act+"]"),
		"beside a result":   stage("steps: [" + act + ", " + strings.Replace(say, `"$`, `"${results.work.act[node.id].payload.x}$`, 1) + "]"),
		"beside a new fact": stage("steps: [" + strings.Replace(say, `"$`, `"${node.attributes.later}$`, 1) + "]"),
	} {
		err := plan(spec)
		if refusal, _ := errors.AsType[*client.Error](err); refusal == nil || refusal.Code != record.CodeSecretNotGiven ||
			!strings.Contains(err.Error(), "node n2") || !strings.Contains(err.Error(), line) {
			t.Errorf("%s: want the plan refused for n2, with the line to add; got %v", name, err)
		}
	}
	if _, err := p.api.Start(t.Context(), record.RunRequest{Playbook: "secrets", Cluster: c.cluster}); err == nil || c.order() != "" {
		t.Errorf("want no start, and no node touched; got %v, %s", err, c.order())
	}
	if err := plan(stage(`targets: 'node.id == "n1"', steps: [` + say + "]")); err != nil {
		t.Errorf("want no refusal for a node that the step does not reach; got %v", err)
	}

	c.reload(2, file(line), "the plan is ready", func(record.Node) bool { return plan(stage("steps: ["+say+"]")) == nil })
	c.awaitRun(c.run(stage("steps: ["+say+"]")).ID, record.RunDone, "n1=DONE n2=DONE")
	if got, err := os.ReadFile(filepath.Join(dir, "log")); string(got) != "hunter2\nhunter2\n" {
		t.Errorf("want the secret passed on both nodes; got %q, %v", got, err)
	}
}
