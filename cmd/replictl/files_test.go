package main

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/replicante-io/playbooks/cmd/replictl/internal/console"
	"github.com/replicante-io/playbooks/cmd/replictl/internal/exit"
	"github.com/replicante-io/playbooks/tests/apitest"
)

// tree writes files into a new folder, and returns its path. The map's keys are relative paths.
func (d *operator) tree(files map[string]string) string {
	d.t.Helper()
	root := d.t.TempDir()
	for path, text := range files {
		path = filepath.Join(root, path)
		if err := os.MkdirAll(filepath.Dir(path), 0o700); err != nil {
			d.t.Fatal(err)
		}
		d.write(path, text)
	}
	return root
}

func (d *operator) link(target, path string) {
	d.t.Helper()
	if err := os.Symlink(target, path); err != nil {
		d.t.Fatal(err)
	}
}

func named(name string) string {
	return strings.Replace(apitest.Playbook, "name: restart", "name: "+name, 1)
}

func TestOnlyVisibleDocumentFilesAreReadInAFolder(t *testing.T) {
	d := offline(t)
	root := d.tree(map[string]string{"a.yaml": named("a"), "B.YAML": named("b"), "c.Yml": named("c"), "later.yaml": "# not yet:\n# kind: Schedule\n",
		".yamllint.yaml": "extends: default\n", "._a.yaml": "\x00\x05\x16\x07", "a.yaml~": "old", "README.md": "text", ".git/config.yaml": "x", "below/d.yaml": named("d")})
	d.link("me@host.123:456", filepath.Join(root, ".#a.yaml"))
	d.link("none", filepath.Join(root, "gone"))
	names := func(args ...string) string {
		var all []string
		for _, document := range read[validation](t, d.ok(append([]string{"validate", "--offline", "-o", "json"}, args...)...)).Documents {
			all = append(all, document.Name)
		}
		return strings.Join(all, " ")
	}
	if got := names("-f", root); got != "b a c" {
		t.Errorf("the folder has %q", got)
	}
	d.fails(exit.Error, "gone: no such file", "validate", "--offline", "-R", "-f", root)
	if err := os.Remove(filepath.Join(root, "gone")); err != nil {
		t.Fatal(err)
	}
	if got := names("-R", "-f", root); got != "b a d c" {
		t.Errorf("the folder and its subfolders have %q", got)
	}
	d.fails(exit.Error, "contains no playbook", "validate", "--offline", "-f", filepath.Join(root, "later.yaml"))
	d.fails(exit.Error, "extends", "validate", "--offline", "-f", filepath.Join(root, ".yamllint.yaml"))
	d.fails(exit.Error, "only comments", "validate", "--offline", "-f", d.tree(map[string]string{"later.yaml": "# not yet\n"}))
	d.fails(exit.Error, "empty.yaml:1:1: the text contains no playbook", "validate", "--offline", "-f", d.tree(map[string]string{"a.yaml": named("a"), "empty.yaml": "\n"}))
	d.fails(exit.Error, "-R reads its subfolders too", "validate", "--offline", "-f", d.tree(map[string]string{"below/d.yaml": named("d")}))
}

func TestAFileIsReadWhateverItsName(t *testing.T) {
	d := newOperator(t)
	files := []string{"a,b.yaml", `the "new" one.yaml`, ".hidden", `back\slash`, "é.txt", "line\nend.yaml", strings.Repeat("long/", 60) + "é.yaml"}
	for _, name := range files {
		root := d.tree(map[string]string{name: named("one")})
		d.ok("apply", "-f", filepath.Join(root, name))
		d.ok("apply", filepath.Join(root, name))
	}
	root := d.tree(map[string]string{"a.yaml": named("a"), "b,c.yaml": named("b")})
	t.Chdir(root)
	for _, several := range []string{"a.yaml,-", `a.yaml,"b,c.yaml"`} {
		if s := d.runAt(t.Context(), console.Terminal{In: strings.NewReader(named("b"))}, "validate", "-f", several); s.code != exit.Done || strings.Count(s.out, "valid") != 2 {
			t.Errorf("%s: %+v", several, s)
		}
	}
	d.fails(exit.Error, "read a.yaml,d.yaml: there is no such file, and none called d.yaml", "validate", "-f", "a.yaml,d.yaml")
	d.fails(exit.Usage, "has an empty value", "validate", "-f", "a.yaml,")
}

func TestLinksBetweenFoldersAreFollowedOnce(t *testing.T) {
	d := offline(t)
	root := d.tree(map[string]string{"top/a.yaml": named("a"), "top/below/b.yaml": named("b"), "other/c.yaml": named("c"), "outside.yaml": "x"})
	d.link("..", filepath.Join(root, "top/below/up"))
	d.link("../..", filepath.Join(root, "top/below/out"))
	d.link("../other", filepath.Join(root, "top/linked"))
	d.link("../other", filepath.Join(root, "top/again"))
	if out := d.ok("validate", "--offline", "-R", "-f", filepath.Join(root, "top")); strings.Count(out, "Playbook") != 3 {
		t.Error(out)
	}
	d.link("self", filepath.Join(root, "top/self"))
	d.fails(exit.Error, "top/self: too many levels of symbolic links", "validate", "--offline", "-R", "-f", filepath.Join(root, "top"))
}

func TestAFolderThatIsTooDeepIsNamed(t *testing.T) {
	const maxFolderDepth = 32
	d := offline(t)
	root := d.tree(map[string]string{strings.Repeat("d/", maxFolderDepth) + "a.yaml": named("a")})
	d.ok("validate", "--offline", "-R", "-f", root)
	root = d.tree(map[string]string{strings.Repeat("d/", maxFolderDepth+1) + "a.yaml": named("a")})
	d.fails(exit.Error, "folders are nested more than 32 deep", "validate", "--offline", "-R", "-f", root)
}

func TestTheStandardInputIsBounded(t *testing.T) {
	d := offline(t)
	s := d.runAt(t.Context(), console.Terminal{In: strings.NewReader(strings.Repeat("#", 2<<20))}, "validate", "--offline", "-f", "-")
	if s.code != exit.Error || !strings.Contains(s.err, "stdin:1:1: the text has more than 1048576 bytes") {
		t.Errorf("want an error that names the bound; got %+v", s)
	}
}

func TestAFileThatIsFoundTwiceIsReadOnce(t *testing.T) {
	d := offline(t)
	root := d.tree(map[string]string{"a.yaml": named("a"), "below/b.yaml": named("b"), "below/later.yaml": "# not yet\n", "~$a.yaml": "\x05owner"})
	d.link("below/b.yaml", filepath.Join(root, "current.yaml"))
	t.Chdir(root)
	if out := d.ok("validate", "--offline", "-R", "-f", "a.yaml", "-f", root, "-f", "below"); strings.Count(out, "Playbook") != 2 {
		t.Error(out)
	}
}
