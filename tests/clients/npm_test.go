//go:build outside

package clients

import (
	"crypto/sha256"
	"encoding/hex"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/replicante-io/playbooks/tests/testenv"
)

// npm returns a new directory with the given Node.js packages (NAME@VERSION). Downloads are kept in the user's cache directory.
func npm(t *testing.T, packages ...string) string {
	t.Helper()
	program := testenv.Program(t, "npm", "npm")
	caches, err := os.UserCacheDir()
	if err != nil {
		t.Fatal(err)
	}
	sum := sha256.Sum256([]byte(strings.Join(packages, " ")))
	caches = filepath.Join(caches, "replicante-tests")
	installed := filepath.Join(caches, hex.EncodeToString(sum[:8]))
	if _, err := os.Stat(installed); err != nil {
		if err := os.MkdirAll(caches, 0o700); err != nil {
			t.Fatal(err)
		}
		partial, err := os.MkdirTemp(caches, "partial-")
		if err != nil {
			t.Fatal(err)
		}
		defer func() { _ = os.RemoveAll(partial) }()
		install := exec.CommandContext(t.Context(), program, append([]string{"install", "--prefix", partial, "--silent", "--no-audit", "--no-fund", "--ignore-scripts"}, packages...)...)
		if out, err := install.CombinedOutput(); err != nil {
			t.Fatalf("npm cannot install %s: %v %s", packages, err, out)
		}
		if err := os.Rename(partial, installed); err != nil && !os.IsExist(err) { // another test may have been faster
			t.Fatal(err)
		}
	}
	dir := t.TempDir()
	if err := os.Symlink(filepath.Join(installed, "node_modules"), filepath.Join(dir, "node_modules")); err != nil {
		t.Fatal(err)
	}
	return dir
}

// copied copies a file of testdata into a directory.
func copied(t *testing.T, name, dir string) string {
	t.Helper()
	text, err := os.ReadFile(filepath.Join("testdata", name))
	if err != nil {
		t.Fatal(err)
	}
	to := filepath.Join(dir, name)
	if err := os.WriteFile(to, text, 0o600); err != nil {
		t.Fatal(err)
	}
	return to
}
