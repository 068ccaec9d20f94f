// Package cmdtest proves for all programs what is generated from their commands.
package cmdtest

import (
	"bytes"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/spf13/cobra"
	"github.com/spf13/cobra/doc"
)

// ManPagesAndCompletions fails where deploy/man and deploy/completions are not what the commands of a program say. With
// UPDATE=1 in the environment it writes them again. deploy is the path of that folder.
func ManPagesAndCompletions(t testing.TB, deploy string, root *cobra.Command) {
	t.Helper()
	made := t.TempDir()
	for _, folder := range []string{"man", "completions"} {
		if err := os.MkdirAll(filepath.Join(made, folder), 0o755); err != nil {
			t.Fatal(err)
		}
	}
	root.DisableAutoGenTag = true
	err := doc.GenManTreeFromOpts(root, doc.GenManTreeOptions{Path: filepath.Join(made, "man"), CommandSeparator: "-",
		Header: &doc.GenManHeader{Section: "1", Date: &time.Time{}, Source: "Replicante Playbooks", Manual: "Replicante Playbooks"}})
	name := filepath.Join(made, "completions", root.Name())
	for _, generate := range []func() error{
		func() error { return root.GenBashCompletionFileV2(name+".bash", true) },
		func() error { return root.GenZshCompletionFile(name + ".zsh") },
		func() error { return root.GenFishCompletionFile(name+".fish", true) },
	} {
		if err == nil {
			err = generate()
		}
	}
	if err != nil {
		t.Fatal(err)
	}
	update := os.Getenv("UPDATE") != ""
	want := read(t, made)
	for file, text := range want {
		text = bytes.Replace(text, []byte(`"Jan 0001"`), []byte(`""`), 1) // the zero time: pages of one state have one text
		path := filepath.Join(deploy, file)
		if update {
			err := os.MkdirAll(filepath.Dir(path), 0o755)
			if err == nil {
				err = os.WriteFile(path, text, 0o644)
			}
			if err != nil {
				t.Error(err)
			}
		} else if got, err := os.ReadFile(path); err != nil || !bytes.Equal(got, text) {
			t.Errorf("%s is not what %s says: run make generated", path, root.Name())
		}
	}
	for file := range read(t, deploy) {
		base := filepath.Base(file)
		folder, _, _ := strings.Cut(file, string(filepath.Separator))
		of := (folder == "man" || folder == "completions") && (strings.HasPrefix(base, root.Name()+".") || strings.HasPrefix(base, root.Name()+"-"))
		if _, made := want[file]; of && !made {
			if update {
				_ = os.Remove(filepath.Join(deploy, file))
			} else {
				t.Errorf("%s is of no command: run make generated", filepath.Join(deploy, file))
			}
		}
	}
}

// read are the files below a folder, by path.
func read(t testing.TB, folder string) map[string][]byte {
	t.Helper()
	files := map[string][]byte{}
	err := filepath.WalkDir(folder, func(path string, entry os.DirEntry, err error) error {
		if err != nil || entry.IsDir() {
			return err
		}
		name, err := filepath.Rel(folder, path)
		if err == nil {
			files[name], err = os.ReadFile(path)
		}
		return err
	})
	if err != nil {
		t.Fatal(err)
	}
	return files
}
