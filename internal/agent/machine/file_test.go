package machine

import (
	"os"
	"os/exec"
	"path/filepath"
	"testing"
)

func TestOnlyTheNewLinesOfARegularFileAreRead(t *testing.T) {
	for script, want := range map[string]string{
		"true":                          "",
		"echo new >>log":                "new\n",
		"echo x >log":                   "x\n",
		"mv log old; echo rotated >log": "rotated\n",
		"echo a-very-long-line >>log; echo end >>log": "end\n",
		"rm log; mkfifo log":                          "error",
	} {
		change := exec.Command("/bin/sh", "-c", script)
		change.Dir = t.TempDir()
		path := filepath.Join(change.Dir, "log")
		if err := os.WriteFile(path, []byte("old\n"), 0o600); err != nil {
			t.Fatal(err)
		}
		earlier, _ := os.Stat(path)
		if err := change.Run(); err != nil {
			t.Fatal(err)
		}
		got, _, err := View{}.ReadAppended(path, earlier, 10)
		if err != nil {
			got = []byte("error")
		}
		if string(got) != want {
			t.Errorf("after %s: want %q; got %q, %v", script, want, got, err)
		}
	}
}
