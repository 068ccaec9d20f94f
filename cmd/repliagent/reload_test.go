package main

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"

	"github.com/replicante-io/playbooks/record"
	"github.com/replicante-io/playbooks/tests/wait"
)

// save writes an executable file into a node's actions directory.
func (c *nodes) save(i int, name, text string) {
	c.t.Helper()
	dir := filepath.Join(c.dir, fmt.Sprint("actions-", i))
	if err := errors.Join(os.Chmod(c.dir, 0o755), os.MkdirAll(dir, 0o755), os.WriteFile(filepath.Join(dir, name), []byte(text), 0o755)); err != nil {
		c.t.Fatal(err)
	}
}

// reload replaces the last part of a node's config file, signals the agent, and waits until done() accepts the node's record.
func (c *nodes) reload(i int, end, what string, done func(record.Node) bool) {
	c.t.Helper()
	text, _ := os.ReadFile(c.file(i))
	start, _, _ := strings.Cut(string(text), "# end\n")
	if err := errors.Join(os.WriteFile(c.file(i), []byte(start+"# end\n"+end), 0o600), c.agents[i].Process.Signal(syscall.SIGHUP)); err != nil {
		c.t.Fatal(err)
	}
	wait.Until(c.t, what, func() bool {
		n, err := c.api.Node(c.t.Context(), c.cluster, fmt.Sprint("n", i))
		return err == nil && done(n)
	})
}

func messagesOf(warnings []record.Error, code string) (messages string) {
	for _, w := range warnings {
		if w.Code == code {
			messages += w.Message
		}
	}
	return messages
}

func actionsAreReloaded(t *testing.T, p *plane) {
	const put = record.CommandPrefix + "put"
	c := p.startNodes(t, "reloaded", 2, lease, func(int) string { return "# end" })
	for i := 1; i <= 2; i++ {
		c.save(i, "put.sh", "#!/bin/sh\necho old\n")
		c.save(i, "put.yaml", "effect: none\n")
		c.reload(i, fmt.Sprint("actions_dir: actions-", i), "the action is known", func(n record.Node) bool {
			return slices.Contains(n.Kinds, put) && n.Effects[put] == record.EffectNone
		})
	}
	c.save(1, "put.yaml", "effect: hunter2\n")
	c.reload(1, "actions_dir: actions-1\n"+probe("exit 1"), "the node warns, and has changed nothing", func(n record.Node) bool {
		return strings.Contains(n.StatusReason, "reload has failed") && !strings.Contains(n.StatusReason, "hunter2") && n.NoProbe && n.Effects[put] == record.EffectNone
	})

	c.save(2, "put.sh", "#!/bin/sh\necho new\n") // without a reload
	run := c.run("  stages: [{name: work, health: none, steps: [{name: one, action: put}]}]\n")
	c.awaitRun(run.ID, record.RunDone, "n1=DONE n2=DONE")
	records, err := p.api.RunNodes(t.Context(), run.ID, nil, 0)
	if err != nil {
		t.Fatal(err)
	}
	old, changed := records[0].Actions[0].Digest.Program, records[1].Actions[0].Digest.Program
	wantWarning := func(warnings []record.Error, code, message string, data ...string) {
		t.Helper()
		if got := messagesOf(warnings, code); !strings.HasPrefix(got, message) || strings.Count(got, "different programs") != 1 {
			t.Errorf("want one warning that begins with %q; got %q", message, got)
		}
		for _, want := range data {
			if got := fmt.Sprint(warnings); !strings.Contains(got, want) {
				t.Errorf("want %q in the data; got %s", want, got)
			}
		}
	}
	wantWarning(c.read(run.ID).Warnings, record.CodeRanDifferently, "step one of stage work ran different programs. Node n1 differs from node n2.",
		"digest:"+old+" node:n1", "other_digest:"+changed+" other_node:n2")
	plan, err := p.api.Plan(t.Context(), record.RunRequest{Playbook: c.cluster, Cluster: c.cluster})
	if err != nil {
		t.Fatal(err)
	}
	wantWarning(plan.Warnings, record.CodeNodesDiffer, "nodes have different programs for action put. One variant is on n1. Another is on n2.",
		"digest:"+old+" nodes:[n1]", "digest:"+changed+" nodes:[n2]")

	c.save(1, "put.yaml", "effect: restart\n")
	c.reload(1, "actions_dir: actions-1\n"+probe("echo '"+healthy("PRIMARY")+"'"), "the node has the new effect and probe", func(n record.Node) bool {
		return n.StatusReason == "" && !n.NoProbe && n.Role == "PRIMARY" && n.Effects[put] == record.EffectRestart
	})
}

func pathsAreNoDifference(t *testing.T, p *plane) {
	for name, second := range map[string]struct{ script, content, arguments, want string }{
		"own-folder":   {"ctl.sh", "true", "--data=/srv/two", ""},
		"own-script":   {"two.sh", "true two", "--data=/srv/two", ""},
		"other-script": {"ctl.sh", "true two", "--data=/srv/two", "different programs"},
		"other-flag":   {"ctl.sh", "true", "--data=/srv/two, --force", "different commands"},
	} {
		c := p.startNodes(t, name, 2, lease, func(i int) string {
			node := second
			if i == 1 {
				node.script, node.content, node.arguments = "ctl.sh", "true", "--data=/srv/one"
			}
			script := filepath.Join(t.TempDir(), node.script)
			if err := os.WriteFile(script, []byte(node.content), 0o600); err != nil {
				t.Fatal(err)
			}
			return fmt.Sprintf("  put: {command: [sh, %s, %s]}", script, node.arguments)
		})
		run := c.run("  stages: [{name: work, health: none, steps: [{name: one, action: put}]}]\n")
		c.awaitRun(run.ID, record.RunDone, "n1=DONE n2=DONE")
		plan, err := p.api.Plan(t.Context(), record.RunRequest{Playbook: c.cluster, Cluster: c.cluster})
		if err != nil {
			t.Fatal(err)
		}
		for _, got := range []string{messagesOf(plan.Warnings, record.CodeNodesDiffer), messagesOf(c.read(run.ID).Warnings, record.CodeRanDifferently)} {
			if !strings.Contains(got, second.want) || second.want == "" && got != "" {
				t.Errorf("%s: want the warning %q; got %q", name, second.want, got)
			}
		}
	}
}

func probeBesideADriverIsReloaded(t *testing.T, p *plane) {
	file := func(role string) string {
		return "datastore: {driver: service}\nsecrets: {home: {env: PWD}}\n" +
			fmt.Sprintf("probe: {command: [sh, -c, %q], secrets: {S: home}}", "echo '"+healthy(role)+"'")
	}
	c := p.startNodes(t, "reloaded-probe", 1, lease, func(int) string { return "# end\n" + file("SECONDARY") })
	c.reload(1, file("PRIMARY"), "the new probe runs, with the secret from the environment", func(n record.Node) bool { return n.Role == "PRIMARY" })
}
