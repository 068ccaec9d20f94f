//go:build outside

package docs_test

import (
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/replicante-io/playbooks/playbook"
	"github.com/replicante-io/playbooks/tests/testenv"
)

// versions maps each installed version of a datastore to its program directory. It searches the given directories, and in the
// full matrix also the versions installed by "tools/test-deps other-versions". It skips the test if no version is installed.
func versions(t *testing.T, store, program string, directories ...string) map[string]string {
	t.Helper()
	found := map[string]string{}
	if testenv.FullMatrix() {
		directories = append(directories, "/usr/local/lib/datastores/"+store+"-*/bin")
	}
	for _, pattern := range directories {
		matches, err := filepath.Glob(pattern)
		if err != nil {
			t.Fatal(err)
		}
		for _, directory := range matches {
			if _, err := exec.LookPath(filepath.Join(directory, program)); err == nil {
				found[filepath.Base(filepath.Dir(directory))] = directory
			}
		}
	}
	if len(found) == 0 {
		testenv.Program(t, store, program)
	}
	return found
}

// stage finds the named stage among the YAML blocks of the probes' README, and parses it.
func stage(t *testing.T, name string) *playbook.Stage {
	t.Helper()
	for _, b := range blocks(t, probesPage) {
		if strings.HasPrefix(b.text, "- name: "+name+"\n") {
			parsed, err := playbook.Parse(b.String(), []byte(readSample(t).playbook+indented(b.text, 4)))
			if err != nil {
				t.Fatal(err)
			}
			stages := parsed[0].Spec.Stages
			return &stages[len(stages)-1]
		}
	}
	t.Fatalf("%s has no stage %s", probesPage, name)
	return nil
}
