//go:build outside

package dnf

import (
	"context"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/replicante-io/playbooks/internal/agent/installer"
	"github.com/replicante-io/playbooks/tests/testenv"
)

type warned struct {
	io.Writer
	problems []error
}

func (*warned) Wait(string)            {}
func (w *warned) WarnOf(problem error) { w.problems = append(w.problems, problem) }
func (*warned) Outlast(ctx context.Context) (context.Context, context.CancelFunc) {
	return context.WithCancel(ctx)
}

func TestAnEditedFileThatRPMWouldOverwriteIsCopied(t *testing.T) {
	build, home := testenv.Program(t, "rpm", "rpmbuild"), t.TempDir()
	t.Setenv("HOME", home)
	write := func(name, text string) {
		if err := os.WriteFile(filepath.Join(home, name), []byte(strings.ReplaceAll(text, "HOME", home)), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	write(".rpmmacros", "%_dbpath HOME/database\n")
	write("store.spec", "Name: store\nVersion: 1\nRelease: 1\nSummary: s\nLicense: s\nBuildArch: noarch\n%description\n%install\n"+
		"mkdir -p %{buildroot}HOME/etc; cd %{buildroot}HOME/etc; for f in marked roles untouched; do echo new >$f; done\n"+
		"%files\n%config(noreplace) HOME/etc/marked\nHOME/etc/roles\nHOME/etc/untouched\n")
	for _, command := range [][]string{{build, "-bb", home + "/store.spec"}, {"rpm", "--install", "--nodeps", home + "/rpmbuild/RPMS/noarch/store-1-1.noarch.rpm"}} {
		if printed, err := exec.Command(command[0], command[1:]...).CombinedOutput(); err != nil {
			t.Fatalf("%s: %v\n%s", command, err, printed)
		}
	}
	action := new(warned)
	d := New(installer.Config{Dir: t.TempDir(), Run: (*exec.Cmd).Run, Action: action})
	changes := []installer.Change{{Package: "store", From: "1-1", To: "2-1"}, {Package: "added", To: "1-1"}}
	if err := d.saveEdited(t.Context(), changes); err != nil || len(action.problems) > 0 {
		t.Fatalf("want no warning without an edit; got %v, %v", err, action.problems)
	}
	write("etc/marked", "edited")
	write("etc/roles", "edited")
	err := d.saveEdited(t.Context(), changes)
	copies, _ := filepath.Glob(filepath.Join(d.Dir, "edited/store-1-1", home, "etc/*"))
	if err != nil || len(copies) != 1 || !strings.Contains(fmt.Sprint(action.problems), "etc/roles") {
		t.Fatalf("want a copy of roles, and a warning; got %v, %v, %v", copies, err, action.problems)
	}
	if text, err := os.ReadFile(copies[0]); string(text) != "edited" {
		t.Errorf("want the edit in the copy; got %q, %v", text, err)
	}
}
