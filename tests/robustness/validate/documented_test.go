package validate

import (
	"bytes"
	"os"
	"regexp"
	"slices"
	"testing"
)

func TestTheReadmeListsEveryRule(t *testing.T) {
	text, err := os.ReadFile("../README.md")
	if err != nil {
		t.Fatal(err)
	}
	text, _, _ = bytes.Cut(text, []byte("\n## Other tests"))
	var listed, names []string
	for _, row := range regexp.MustCompile("(?m)^\\| `([^`]+)` \\|").FindAllSubmatch(text, -1) {
		listed = append(listed, string(row[1]))
	}
	for _, rule := range rules {
		names = append(names, rule.name)
	}
	if !slices.Equal(listed, names) {
		t.Errorf("tests/robustness/README.md lists the rules %q, and there are %q", listed, names)
	}
}
