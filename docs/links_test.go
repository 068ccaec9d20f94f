package docs_test

import (
	"errors"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
)

var (
	link   = regexp.MustCompile(`\]\(([^)\s]+)\)`)
	inCode = regexp.MustCompile("`[^`]*`")
	slug   = regexp.MustCompile(`[^\p{L}\p{N} _-]`)

	packedDocuments = regexp.MustCompile(`src: usr/share/doc/replicante/([^/,]+),`)
)

func TestLinksLeadSomewhere(t *testing.T) { followLinks(t, files(t)) }

// Links must resolve within replicante-core, which ships the manual, because the other packages may not be installed.
func TestLinksOfTheInstalledManualLeadSomewhere(t *testing.T) {
	installed, packed := t.TempDir(), t.TempDir()
	if out, err := exec.CommandContext(t.Context(), "../tools/install-manual", installed).CombinedOutput(); err != nil {
		t.Fatalf("install-manual: %v\n%s", err, out)
	}
	for _, m := range packedDocuments.FindAllStringSubmatch(read(t, "../deploy/packages/replicante-core.yaml"), -1) {
		names, err := filepath.Glob(filepath.Join(installed, m[1]))
		for _, name := range names {
			err = errors.Join(err, os.Rename(name, filepath.Join(packed, filepath.Base(name))))
		}
		if err != nil {
			t.Fatal(err)
		}
	}
	if left, err := os.ReadDir(installed); err != nil || len(left) > 0 {
		t.Errorf("want all of the manual in replicante-core; it lacks %v (%v)", left, err)
	}
	var documents []string
	err := filepath.WalkDir(packed, func(path string, _ fs.DirEntry, err error) error {
		if filepath.Ext(path) == ".md" {
			documents = append(documents, path)
		}
		return err
	})
	if err != nil {
		t.Fatal(err)
	}
	followLinks(t, documents)
}

func followLinks(t *testing.T, documents []string) {
	t.Helper()
	count := 0
	for _, file := range documents {
		for _, m := range link.FindAllStringSubmatch(inCode.ReplaceAllString(unfenced(read(t, file)), ""), -1) {
			if strings.Contains(m[1], "://") {
				continue
			}
			count++
			path, anchor, _ := strings.Cut(m[1], "#")
			target := filepath.Join(filepath.Dir(file), path)
			if path == "" {
				target = file
			}
			if _, err := os.Stat(target); err != nil {
				t.Errorf("%s links to %s: %v", file, m[1], err)
			} else if anchor != "" && !anchors(t, target)[anchor] {
				t.Errorf("%s links to %s, and there is no such heading", file, m[1])
			}
		}
	}
	if count < 10 {
		t.Errorf("only %d links were found", count)
	}
}

// unfenced returns a document without its fenced code blocks.
func unfenced(text string) string {
	var b strings.Builder
	fenced := false
	for line := range strings.Lines(text) {
		if strings.HasPrefix(strings.TrimSpace(line), "```") {
			fenced = !fenced
		} else if !fenced {
			b.WriteString(line)
		}
	}
	return b.String()
}

// anchors returns the link anchors that GitHub generates for a document's headings.
func anchors(t *testing.T, file string) map[string]bool {
	t.Helper()
	found := map[string]bool{}
	for line := range strings.Lines(unfenced(read(t, file))) {
		if heading := strings.TrimLeft(line, "#"); heading != line && strings.HasPrefix(heading, " ") {
			name := slug.ReplaceAllString(strings.ToLower(strings.TrimSpace(heading)), "")
			found[strings.ReplaceAll(name, " ", "-")] = true
		}
	}
	return found
}
