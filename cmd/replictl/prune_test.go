package main

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/replicante-io/playbooks/cmd/replictl/internal/exit"
	"github.com/replicante-io/playbooks/tests/apitest"
)

func freezeOf(name, labels string) string {
	return "apiVersion: replicante.io/v1\nkind: Freeze\nmetadata: {name: " + name + ", labels: {" + labels + "}}\nspec: {clusters: [demo], reason: test}\n"
}

// This test also checks that --prune keeps the documents of other owners.
func TestPruneDeletesWhatARepositoryNoLongerHas(t *testing.T) {
	d := newOperator(t)
	file := filepath.Join(t.TempDir(), "freezes.yaml")
	d.write(file, freezeOf("mine", "repo: dba")+"---\n"+freezeOf("old", "repo: dba, team: data")+"---\n"+freezeOf("theirs", "repo: sre")+"---\n"+freezeOf("bare", ""))
	d.ok("apply", "-f", file)
	d.write(file, freezeOf("mine", "repo: dba")+"---\n"+freezeOf("bare", ""))
	done := d.run("apply", "-f", file, "--prune", "--label", "repo=dba")
	if done.code != exit.Done || !strings.Contains(done.out, "Freeze  old   -         -        deleted") || strings.Contains(done.out, "theirs") {
		t.Errorf("want only the freeze old deleted; got %+v", done)
	}
	if !strings.Contains(done.err, "freeze bare does not have the labels repo=dba") {
		t.Errorf("the output says of documents without the label: %q", done.err)
	}
	if left := d.ok("freeze", "list"); strings.Contains(left, "old") || !strings.Contains(left, "mine") || !strings.Contains(left, "theirs") || !strings.Contains(left, "bare") {
		t.Error(left)
	}
	d.fails(exit.Usage, "must be used together", "apply", "-f", file, "--prune")
	d.fails(exit.Usage, "must be used together", "apply", "-f", file, "--label", "repo=dba")
}

// TestTheCommandsOfTheWorkflowWork runs the commands of examples/repository on a folder.
func TestTheCommandsOfTheWorkflowWork(t *testing.T) {
	text, err := os.ReadFile("../../examples/repository/playbooks.yml")
	if err != nil {
		t.Fatal(err)
	}
	d := newOperator(t)
	t.Chdir(t.TempDir())
	if err := os.Mkdir("playbooks", 0o700); err != nil {
		t.Fatal(err)
	}
	d.write("playbooks/restart.yaml", apitest.Playbook)
	d.write("playbooks/freeze.yaml", freezeOf("mine", "repository: infra"))
	commands := 0
	for line := range strings.Lines(string(text)) {
		if args, found := strings.CutPrefix(strings.TrimSpace(line), "replictl "); found {
			d.ok(strings.Fields(args)...)
			commands++
		}
	}
	if commands != 2 {
		t.Errorf("the workflow has %d commands", commands)
	}
}

func TestPruneKeepsWhatHasMovedWithinTheFolder(t *testing.T) {
	d := newOperator(t)
	root := d.tree(map[string]string{"a.yaml": freezeOf("a", "repo: dba"), "b.yaml": freezeOf("b", "repo: dba"), "c.yaml": freezeOf("c", "repo: dba"), "d.yaml": freezeOf("d", "repo: dba")})
	d.ok("apply", "-f", root)
	if err := os.Mkdir(filepath.Join(root, "orders"), 0o700); err != nil {
		t.Fatal(err)
	}
	for from, to := range map[string]string{"a.yaml": "orders/a.yaml", "b.yaml": "B.YAML", "c.yaml": ".c.yaml", "d.yaml": "d.yaml.old"} {
		if err := os.Rename(filepath.Join(root, from), filepath.Join(root, to)); err != nil {
			t.Fatal(err)
		}
	}
	done := d.run("apply", "-f", root, "--prune", "--label", "repo=dba")
	if done.code != exit.Done || strings.Count(done.out, "deleted") != 1 || !strings.Contains(done.err, "freeze c is not deleted, because it is in the hidden file "+filepath.Join(root, ".c.yaml")) {
		t.Errorf("want one deletion, and a note about the hidden file; got %+v", done)
	}
	if left := strings.Fields(d.ok("freeze", "list", "-o", "json")); !strings.Contains(strings.Join(left, ""), `"name":"a"`) || strings.Contains(strings.Join(left, ""), `"name":"d"`) {
		t.Error(left)
	}
}
