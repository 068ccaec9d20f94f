package main

import (
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"github.com/replicante-io/playbooks/internal/config"
	"github.com/replicante-io/playbooks/store"
	"github.com/replicante-io/playbooks/store/sqlite"
)

// The test also checks that a command that needs an existing store does not create one.
func TestBootstrapWorksWhileAReplicaUsesTheEmbeddedStore(t *testing.T) {
	dir := t.TempDir()
	const service = 12345
	if os.Geteuid() == 0 {
		if err := os.Chown(dir, service, service); err != nil {
			t.Fatal(err)
		}
	}
	url := "sqlite://" + filepath.Join(dir, "core.db")
	for _, command := range [][]string{{"auth", "bootstrap"}, {"store", "adopt-etcd", "--etcd-endpoints=http://127.0.0.1:1"}, {"store", "check"}} {
		if out, err, _ := run(t, append(command, "--store-url="+url)...); err == nil || !strings.Contains(err.Error(), "replicore store init") {
			t.Errorf("%v without a store: %q, %v", command, out, err)
		}
		if files, err := os.ReadDir(dir); err != nil || len(files) > 0 {
			t.Errorf("%v has created %v, %v", command, files, err)
		}
	}
	_, refusal, _ := run(t, "store", "init", "--store-url="+url+"?mode=rw")
	if files, _ := os.ReadDir(dir); refusal == nil || len(files) > 0 {
		t.Errorf("store init with a URL that has options: %v; it has created %v", refusal, files)
	}

	if _, err, _ := run(t, "store", "init", "--store-url="+url); err != nil {
		t.Fatal(err)
	}
	replica, err := sqlite.Open(t.Context(), sqlite.Config{Config: store.Config{URL: url}})
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = replica.Close() }()
	if err := replica.Init(t.Context()); err != nil {
		t.Fatal(err)
	}
	if out, err, _ := run(t, "auth", "bootstrap", "--store-url="+url); err != nil || !strings.Contains(out, "rpl_") {
		t.Fatalf("want a token; got %q, %v", out, err)
	}
	stored, err := store.Access(t.Context(), replica)
	if err != nil || len(stored.Tokens) != 1 || len(stored.Bindings) != 1 {
		t.Errorf("want one token and one binding; got %+v, %v", stored, err)
	}
	files, err := os.ReadDir(dir)
	if err != nil || len(files) < 4 { // the database, its lock file, and SQLite's auxiliary files
		t.Errorf("want at least four files; got %v, %v", files, err)
	}
	for _, file := range files {
		if info, err := file.Info(); err != nil || os.Geteuid() == 0 && info.Sys().(*syscall.Stat_t).Uid != service {
			t.Errorf("%s does not belong to the owner of its directory: %+v, %v", file.Name(), info, err)
		}
	}
	if out, err, _ := run(t, "store", "init", "--store-url="+url); err == nil || !strings.Contains(err.Error(), "in use by") {
		t.Errorf("store init beside it: %q, %v", out, err)
	}
}

func TestTheFileOfAnEmbeddedStore(t *testing.T) {
	for url, want := range map[string]string{
		"sqlite:///var/lib/replicante/core.db": "/var/lib/replicante/core.db", "sqlite:a%20b.db": "a b.db", "sqlite:///a%20b.db": "/a b.db",
		"mongodb://db-1/?replicaSet=rs0": "", "%": "",
	} {
		if got := (config.Store{URL: url}).File(); got != want {
			t.Errorf("%s: %q, want %q", url, got, want)
		}
	}
}
