package packages

import (
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/replicante-io/playbooks/tests/testenv"
)

func TestWhatIsMissingForPackagesIsNamedBeforeAnythingIsCompiled(t *testing.T) {
	testenv.Program(t, "make", "make")
	path := t.TempDir()
	for _, program := range []string{"make", "bash", "env", "dirname"} {
		at, err := exec.LookPath(program)
		if err != nil {
			t.Fatal(err)
		}
		if err := os.Symlink(at, filepath.Join(path, program)); err != nil {
			t.Fatal(err)
		}
	}
	command := exec.CommandContext(t.Context(), "make", "-C", "../..", "packages", "PACKAGERS=compiled", "VERSION=1", "ARCHES=amd64")
	command.Env = []string{"PATH=" + path}
	out, err := command.CombinedOutput()
	if text := string(out); err == nil || !strings.Contains(text, "apt-ftparchive was not found") || !strings.Contains(text, "apt-get install apt-utils") ||
		strings.Contains(text, "compiled") {
		t.Errorf("want a failure that names the package, before anything is compiled; got %v\n%s", err, text)
	}
}
