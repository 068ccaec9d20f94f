//go:build outside

package packages

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/replicante-io/playbooks/tests/walkthrough"
)

// writeSteps writes the steps of a page into dir: 01.sh with the commands of the first, 01.pattern with what it has to print, and 01.check if it
// may be repeated until it does. Texts are replaced in pairs. The machine has no curl, so steps that call it are left out.
func writeSteps(t *testing.T, dir, page string, replacements ...string) {
	t.Helper()
	steps, err := walkthrough.Steps(page)
	if err != nil {
		t.Fatal(err)
	}
	if err := os.MkdirAll(dir, 0o700); err != nil {
		t.Fatal(err)
	}
	for i, step := range steps {
		if strings.Contains(step.Text, "\ncurl ") {
			continue
		}
		step = step.Replace(replacements...)
		files := map[string]string{"sh": strings.ReplaceAll(step.Text, " curl\n", "\n"), "pattern": step.Pattern()}
		if step.IsCheck() {
			files["check"] = ""
		}
		for extension, text := range files {
			if err := os.WriteFile(filepath.Join(dir, fmt.Sprintf("%02d.%s", i+1, extension)), []byte(text), 0o600); err != nil {
				t.Fatal(err)
			}
		}
	}
}
