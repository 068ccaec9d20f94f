package docs_test

import (
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/replicante-io/playbooks/tests/generated"
)

var included = regexp.MustCompile(`<!-- generated: (examples/\S+) -->`)

// TestGeneratedCopiesOfExamplesAreCurrent checks that the playbooks and scripts in the manual match the tested example files.
func TestGeneratedCopiesOfExamplesAreCurrent(t *testing.T) {
	count := 0
	for _, page := range pages(t) {
		for _, m := range included.FindAllStringSubmatch(read(t, page), -1) {
			count++
			lang := "sh"
			if filepath.Ext(m[1]) == ".yaml" {
				lang = "yaml"
			}
			generated.Part(t, page, m[1], "```"+lang+"\n"+read(t, "../"+m[1])+"```")
		}
	}
	if count == 0 {
		t.Error("no page shows an example")
	}
}

// Run IDs, oldest first.
const (
	firstRun  = "01a29ece-be56-747d-b838-74b151d40ed3"
	secondRun = "01a2a3f5-1a56-7000-8000-000000000000"
	thirdRun  = "01a2a91b-7656-7fff-8000-000000000000"
)

// practice is a directory with the fake nodes of examples/guide.
type practice struct {
	t   *testing.T
	dir string
}

func newPractice(t *testing.T) practice {
	p := practice{t, t.TempDir()}
	setup := exec.CommandContext(t.Context(), "../examples/guide/setup.sh")
	setup.Env = []string{"PATH=" + systemPath, "DIR=" + p.dir}
	if out, err := setup.CombinedOutput(); err != nil {
		t.Fatalf("setup.sh: %v\n%s", err, out)
	}
	return p
}

func (p practice) path(name string) string { return filepath.Join(p.dir, name) }

// try runs a script as an action of a run on a node, and returns whether it succeeded.
func (p practice) try(node, run, script, argument string, args ...string) bool {
	command := exec.CommandContext(p.t.Context(), "../examples/guide/"+script, argument)
	command.Env = []string{"PATH=" + p.path("fake") + ":" + systemPath, "FAKE_NODE=" + p.path(node),
		"REPLICANTE_NODE_ID=" + node, "REPLICANTE_RUN_ID=" + run, "REPLICANTE_OUTPUT=" + p.path("output")}
	for _, arg := range args {
		command.Env = append(command.Env, "REPLICANTE_ARG_"+arg)
	}
	out, err := command.CombinedOutput()
	p.t.Logf("%s %q on %s: %v: %s", script, args, node, err, out)
	return err == nil
}

func (p practice) must(node, run, script, argument string, args ...string) {
	p.t.Helper()
	if !p.try(node, run, script, argument, args...) {
		p.t.Fatalf("%s failed", script)
	}
}

func (p practice) touch(name string) {
	p.t.Helper()
	if err := os.WriteFile(p.path(name), nil, 0o600); err != nil {
		p.t.Fatal(err)
	}
}

func TestTheGuideInstallsOnlyWhatIsAVersion(t *testing.T) {
	p := newPractice(t)
	p.must("pg-2", firstRun, "install-version", "postgresql-15", "VERSION=15.14")
	for _, version := range []string{"", "15.*", "15.1 vim", "99.1"} {
		if p.try("pg-2", firstRun, "install-version", "postgresql-15", "VERSION="+version) {
			t.Errorf("%q was installed", version)
		}
	}
	if got := read(t, p.path("pg-2/installed")); got != "15.14\n" {
		t.Errorf("%q is installed", got)
	}
}

func TestTheGuideMakesOneBackupPerRunAndKeepsTheNewest(t *testing.T) {
	p := newPractice(t)
	backups := p.path("backups")
	if p.try("pg-1", firstRun, "make-backup", backups) {
		t.Error("the primary made a backup")
	}
	p.must("pg-2", firstRun, "make-backup", backups)
	p.touch("pg-2/full")
	p.must("pg-2", firstRun, "make-backup", backups) // succeeds on a full disk, because the backup already exists
	if p.try("pg-2", secondRun, "make-backup", backups) {
		t.Error("a backup succeeded on a full disk")
	}
	p.must("pg-3", secondRun, "make-backup", backups)
	p.must("pg-3", thirdRun, "make-backup", backups)
	for _, keep := range []string{"", "0", "-1", "two"} {
		if p.try("pg-3", thirdRun, "prune-backups", backups, "KEEP="+keep) {
			t.Errorf("keep may be %q", keep)
		}
	}
	p.must("pg-3", thirdRun, "prune-backups", backups, "KEEP=2")
	want := []string{p.path("backups/" + secondRun + "/backup_manifest"), p.path("backups/" + thirdRun + "/backup_manifest")}
	if got := matching(t, backups+"/*/backup_manifest"); !slices.Equal(got, want) {
		t.Errorf("the backups are %v, want %v", got, want)
	}
}

func TestTheGuideRestoresTheFileFromBeforeItsOwnRun(t *testing.T) {
	p := newPractice(t)
	conf := p.path("pg-2/postgresql.conf")
	p.must("pg-2", firstRun, "set-parameter", conf, "NAME=work_mem", "VALUE=8MB")
	before := read(t, conf)
	for range 2 {
		p.must("pg-2", secondRun, "set-parameter", conf, "NAME=shared_buffers", "VALUE=4TB")
	}
	if got := strings.TrimPrefix(read(t, conf), before); got != "\nshared_buffers = '4TB'\n" {
		t.Errorf("two attempts added %q", got)
	}
	for range 2 {
		p.must("pg-2", secondRun, "restore-config", conf)
	}
	for _, args := range [][]string{{"NAME=a b", "VALUE=1"}, {"NAME=a", "VALUE=1'"}, {"NAME=a", `VALUE=1\`}, {"NAME=a", "VALUE=1\nb = 2"}} {
		if p.try("pg-2", thirdRun, "set-parameter", conf, args...) {
			t.Errorf("%q was set", args)
		}
	}
	p.must("pg-2", thirdRun, "restore-config", conf)
	if got := read(t, conf); got != before {
		t.Errorf("the file is %q, want %q", got, before)
	}
}
