//go:build outside

package packages

import (
	"fmt"
	"os"
	"path/filepath"
	"testing"

	"github.com/replicante-io/playbooks/tests/walkthrough"
)

// writeSteps writes the steps of a guide into dir. For the first step, 01.sh has the commands, and 01.pattern the expected output.
// 01.check exists if the step may be retried until its output matches.
func writeSteps(t *testing.T, dir, page string) {
	t.Helper()
	steps, err := walkthrough.Steps(page)
	if err != nil {
		t.Fatal(err)
	}
	if err := os.MkdirAll(dir, 0o700); err != nil {
		t.Fatal(err)
	}
	for i, step := range steps {
		files := map[string]string{"sh": step.Text, "pattern": step.Pattern()}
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
