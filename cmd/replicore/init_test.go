package main

import (
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/replicante-io/playbooks/cmd/internal/contexts"
	"github.com/replicante-io/playbooks/cmd/internal/replica"
	"github.com/replicante-io/playbooks/internal/config"
	"github.com/replicante-io/playbooks/record"
	"github.com/replicante-io/playbooks/store"
)

func TestInitReplacesALoginThatHasExpired(t *testing.T) {
	must := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	dir, path := t.TempDir(), filepath.Join(t.TempDir(), "config.yaml")
	t.Setenv("RCTL_CONFIG", path)
	initialise := func(verb string) {
		t.Helper()
		out, err, _ := run(t, "init", "--dir", dir, "--host", "127.0.0.1", "--user", "al")
		if want := verb + " " + path + ": the login"; err != nil || !strings.Contains(out, want) {
			t.Fatalf("want %q; got %v: %s", want, err, out)
		}
	}
	initialise("wrote")
	initialise("kept ")

	core, err := config.LoadCore(filepath.Join(dir, "replicore.yaml"), nil)
	must(err)
	s, err := replica.OpenStore(core, store.Config{Shared: true}, nil, hclog.NewNullLogger())
	must(err)
	expired, _, err := saveAdministrator(t.Context(), s, record.Token{Name: "init", User: "al"}, record.Binding{ID: "al", User: "al"}, -time.Second)
	must(err)
	must(s.Close())
	file, err := contexts.Read(path)
	must(err)
	login := file.Contexts[file.Current]
	login.Token = expired
	file.Set(file.Current, login)
	must(file.Write(path))
	initialise("wrote")
}
