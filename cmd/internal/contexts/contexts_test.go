package contexts_test

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/replicante-io/playbooks/cmd/internal/contexts"
)

// Two dev instances run at once, and one is killed. Neither may change the user's own config file.
func TestTheFileOfTheUserIsNotThatOfDev(t *testing.T) {
	dir := t.TempDir()
	path, target, root := filepath.Join(dir, "config.yaml"), filepath.Join(t.TempDir(), "dotfile"), filepath.Join(dir, "ca.crt")
	text := "# mine\ncurrent: prod\ncontexts: {prod: {server: https://prod}}\n"
	write(t, target, text)
	write(t, root, "")
	if err := os.Chmod(target, 0o400); err != nil {
		t.Fatal(err)
	}
	if err := os.Symlink(target, path); err != nil {
		t.Fatal(err)
	}
	first, second := contexts.Context{Server: "https://first", CAFile: root}, contexts.Context{Server: "https://second", CAFile: root}
	for _, context := range []contexts.Context{first, second} {
		if err := contexts.WriteDev(path, context); err != nil {
			t.Fatal(err)
		}
	}
	if err := contexts.DeleteDev(path, first); err != nil {
		t.Error(err)
	}
	if all, err := contexts.ReadAll(path); err != nil || all.Current != "prod" || all.Contexts[contexts.Dev] != second || len(all.Contexts) != 2 {
		t.Errorf("after the end of the first there is %+v, %v", all, err)
	}
	if err := os.Remove(root); err != nil {
		t.Fatal(err)
	}
	if all, err := contexts.ReadAll(path); err != nil || len(all.Contexts) != 1 {
		t.Errorf("without the data of the second there is %+v, %v", all, err)
	}
	if err := contexts.DeleteDev(path, second); err != nil {
		t.Error(err)
	}
	if now, err := os.ReadFile(path); err != nil || string(now) != text {
		t.Errorf("the user's file is now %q, %v", now, err)
	}
	if entries, err := os.ReadDir(dir); err != nil || len(entries) != 1 || entries[0].Type() != os.ModeSymlink {
		t.Errorf("beside the link there is %v, %v", entries, err)
	}
}

func TestAWriteKeepsALinkAndHidesTokens(t *testing.T) {
	path, target := filepath.Join(t.TempDir(), "config.yaml"), filepath.Join(t.TempDir(), "dotfile")
	write(t, target, "")
	if err := os.Symlink(target, path); err != nil {
		t.Fatal(err)
	}
	file := contexts.File{}
	file.Set("prod", contexts.Context{Server: "https://prod", Token: "secret"})
	if err := file.Write(path); err != nil {
		t.Fatal(err)
	}
	if read, err := contexts.Read(target); err != nil || read.Contexts["prod"].Token != "secret" {
		t.Errorf("the file behind the link has %+v, %v", read, err)
	}
	if info, err := os.Stat(target); err != nil || info.Mode().Perm() != 0o600 {
		t.Errorf("others can read the token: %v, %v", info, err)
	}
}

func write(t *testing.T, path, text string) {
	t.Helper()
	if err := os.WriteFile(path, []byte(text), 0o644); err != nil {
		t.Fatal(err)
	}
}
