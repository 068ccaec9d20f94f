// Package generated keeps the generated parts of the manual in sync with the code.
package generated

import (
	"os"
	"strings"
	"syscall"
	"testing"
)

const end = "<!-- end of generated -->\n"

// Part checks that file contains exactly text between the lines "<!-- generated: NAME -->" and "<!-- end of generated -->". With
// UPDATE=1 in the environment, it writes the text there instead. "make generated" runs all TestGenerated… tests in that mode.
func Part(t testing.TB, file, name, text string) {
	t.Helper()
	lock, err := os.Open(file) // the tests of several packages may write parts of one file at the same time
	if err != nil {
		t.Fatal(err)
	}
	defer lock.Close()
	if err := syscall.Flock(int(lock.Fd()), syscall.LOCK_EX); err != nil {
		t.Fatal(err)
	}
	content, err := os.ReadFile(file)
	if err != nil {
		t.Fatal(err)
	}
	begin := "<!-- generated: " + name + " -->\n"
	before, rest, _ := strings.Cut(string(content), begin)
	_, after, found := strings.Cut(rest, end)
	if !found {
		t.Fatalf("%s lacks the lines %q and %q", file, begin, end)
	}
	current := before + begin + "\n" + strings.TrimSpace(text) + "\n\n" + end + after
	switch {
	case current == string(content):
	case os.Getenv("UPDATE") == "":
		t.Errorf("%s: the part %q is not what the code says: run make generated", file, name)
	default:
		if err := os.WriteFile(file, []byte(current), 0o644); err != nil {
			t.Error(err)
		}
	}
}
