package datastore

import (
	"errors"
	"fmt"
	"net"
	"slices"
	"testing"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/replicante-io/playbooks/internal/agent/driver"
	"github.com/replicante-io/playbooks/internal/agent/reason"
	"github.com/replicante-io/playbooks/internal/config"
)

func TestACommandGetsTheCauseOfAnErrorWhateverItsWording(t *testing.T) {
	rejected := reason.Text("denied; see the log").Advise("look at the login")
	for _, row := range []struct {
		err    error
		cause  string
		blames bool
	}{
		{fmt.Errorf("db: %w", noAnswerWithin(time.Second)), "db: " + timeoutError{time.Second}.Error(), false},
		{fmt.Errorf("db: %w", &driver.LoginError{Err: rejected}), "db: denied; see the log", true},
		{errors.New("denied; check datastore.user"), "denied; check datastore.user", false},
	} {
		if cause, blames := Cause(row.err), BlamesLogin(row.err); cause != row.cause || blames != row.blames {
			t.Errorf("want %q and %t; got %q and %t", row.cause, row.blames, cause, blames)
		}
	}
}

func TestANodeSaysWhetherItsDatastoreElectsWhileTheServerIsDown(t *testing.T) {
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	address := listener.Addr().String()
	_ = listener.Close()
	for _, name := range []string{"etcd", "kafka", "mongodb", "opensearch", "patroni", "mysql", "postgresql", "redis"} {
		file := config.Datastore{Driver: name, Address: address, Timeout: 5 * time.Second}
		if name == "patroni" {
			file.Options = map[string]string{"postgresql": address}
		}
		d, err := New(Config{File: file, DataDir: t.TempDir(), Log: hclog.NewNullLogger(), Secret: func(*config.Secret) func() (string, error) { return nil }})
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(d.Close)
		want := !slices.Contains([]string{"mysql", "postgresql", "redis"}, name)
		d.server.down = true // spares the client libraries' retries
		if info, err := d.Probe(t.Context()); err != nil || info.Upkeep.Elects != want {
			t.Errorf("%s: want the probe to report %t; got %+v, %v", name, want, info.Upkeep, err)
		}
		if found, err := d.Inspect(t.Context()); err != nil || found.Node.Upkeep.Elects != want {
			t.Errorf("%s: want the inspection to report %t; got %+v, %v", name, want, found.Node, err)
		}
	}
}
