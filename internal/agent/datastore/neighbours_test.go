package datastore

import (
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"slices"
	"strings"
	"testing"

	"github.com/hashicorp/go-hclog"

	"github.com/replicante-io/playbooks/internal/agent"
	"github.com/replicante-io/playbooks/internal/agent/entries"
	"github.com/replicante-io/playbooks/internal/agent/installer"
	"github.com/replicante-io/playbooks/internal/config"
	"github.com/replicante-io/playbooks/internal/release"
	"github.com/replicante-io/playbooks/record"
)

var (
	ownEntry     = entries.Entry{Cluster: "orders", Node: "db-1"}
	samePackage  = entries.Entry{Cluster: "users", Node: "db-1", Driver: "postgresql", Packages: []string{"postgresql-15"}}
	otherPackage = entries.Entry{Cluster: "dcs", Node: "db-1", Driver: "etcd", Packages: []string{"etcd-server"}}
	contained    = entries.Entry{Cluster: "shop", Node: "db-1", Driver: "postgresql", Container: "shop", Engine: "docker"}
)

// beside returns a PostgreSQL node with neighbours, and the folder of their entries. The function adjust may be nil.
func beside(t *testing.T, adjust func(*config.Datastore), neighbours ...entries.Entry) (*Datastore, entries.Dir) {
	t.Helper()
	dir := entries.Dir(t.TempDir())
	for _, e := range append(neighbours, ownEntry) {
		if err := dir.Write(e); err != nil {
			t.Fatal(err)
		}
	}
	file := config.Datastore{Driver: "postgresql", Address: "127.0.0.1:5432", User: "replicante", Unit: "postgresql@15-main", Packages: []string{"postgresql-15"},
		Allow: []string{"restart", "upgrade", "upgrade_series", "patch", "reboot"}}
	if adjust != nil {
		adjust(&file)
	}
	d, err := New(Config{File: file, Entries: dir, Node: ownEntry.Key(), DataDir: t.TempDir(), Log: hclog.NewNullLogger(),
		Secret: func(*config.Secret) func() (string, error) { return nil }})
	if err != nil {
		t.Fatal(err)
	}
	return d, dir
}

func TestAnActionAffectsOnlyTheNeighboursThatItMayStopOrChange(t *testing.T) {
	const upgrades = record.ActionUpgrade + " " + record.ActionUpgradeSeries
	byCommands := func(f *config.Datastore) { f.Replace.Upgrade, f.Replace.Patch = "mine", "mine" }
	for name, c := range map[string]struct {
		adjust    func(*config.Datastore)
		neighbour entries.Entry
		want      string
	}{
		"the same package":            {nil, samePackage, upgrades},
		"another package":             {nil, otherPackage, ""},
		"another series":              {nil, entries.Entry{Driver: "postgresql", Packages: []string{"postgresql-16"}}, ""},
		"the same kind, unlisted":     {nil, entries.Entry{Driver: "postgresql"}, upgrades},
		"its manager, unlisted":       {nil, entries.Entry{Driver: "patroni"}, upgrades},
		"what it manages, unlisted":   {func(f *config.Datastore) { f.Driver, f.User = "patroni", "" }, entries.Entry{Driver: "postgresql"}, upgrades},
		"another kind, unlisted":      {nil, entries.Entry{Driver: "etcd"}, ""},
		"an unknown kind":             {nil, entries.Entry{Driver: "future"}, ""},
		"no datastore":                {nil, entries.Entry{}, ""},
		"a container":                 {nil, contained, ""},
		"an upgrade of an image":      {func(f *config.Datastore) { f.Container = &config.Container{Name: "db", Engine: "docker"} }, samePackage, ""},
		"an upgrade is not allowed":   {func(f *config.Datastore) { f.Allow = []string{"reboot"} }, samePackage, ""},
		"commands":                    {byCommands, contained, upgrades + " " + record.ActionPatch},
		"commands for its own server": {func(f *config.Datastore) { byCommands(f); f.Replace.OwnServerOnly = true }, samePackage, ""},
	} {
		d, _ := beside(t, c.adjust)
		if got := strings.Join(d.Affects(c.neighbour), " "); got != c.want {
			t.Errorf("%s: want %q; got %q", name, c.want, got)
		}
	}
}

func TestARestartThatInstallsARuntimeAffectsTheContainers(t *testing.T) {
	d, _ := beside(t, nil)
	if err := (&attempt{Datastore: d}).saveRuntimeUpdate(&runtimeUpdate{Packages: []string{"docker.io"}}); err != nil {
		t.Fatal(err)
	}
	if got := slices.Concat(d.Affects(contained), d.Affects(otherPackage)); !slices.Equal(got, []string{record.ActionRestart}) {
		t.Errorf("want the restart, and only for the container; got %q", got)
	}
}

func withArguments(t *testing.T, d *Datastore, arguments string) *attempt {
	t.Helper()
	a := &attempt{Datastore: d}
	if err := json.Unmarshal([]byte(arguments), &a.args); err != nil {
		t.Fatal(err)
	}
	return a
}

func TestARebootIsPostponedUntilTheRunHoldsEveryNeighbour(t *testing.T) {
	d, _ := beside(t, nil, samePackage, otherPackage)
	for arguments, missed := range map[string]string{`{"held": []}`: "dcs/db-1, users/db-1", `{"held": ["dcs/db-1", "shop/db-1"]}`: "users/db-1"} {
		err := withArguments(t, d, arguments).reboot(t.Context())
		if coded, is := errors.AsType[*agent.CodedError](err); !is || coded.Code != record.CodePostponed || !strings.Contains(err.Error(), "hold "+missed) {
			t.Errorf("%s: want it postponed for %s; got %v", arguments, missed, err)
		}
	}
	for _, arguments := range []string{`{"held": ["users/db-1", "dcs/db-1"]}`, `{}`} { // a run with the override passes no list
		if err := withArguments(t, d, arguments).postponeUnlessHeld(pathsOf(d.neighbours())); err != nil {
			t.Errorf("%s: want no objection; got %v", arguments, err)
		}
	}
}

func TestAnUpgradeChangesOnlyThePackagesOfHeldNeighbours(t *testing.T) {
	d, _ := beside(t, nil, samePackage, otherPackage, contained)
	for _, c := range []struct {
		arguments, changes, series, want string
	}{
		{`{"held": []}`, "", "", ""},
		{`{"held": []}`, "postgresql-15", "", "packages of users/db-1, which"},
		{`{"held": ["users/db-1"]}`, "postgresql-15 libpq5", "", ""},
		{`{"held": ["users/db-1"]}`, "postgresql-15 etcd-server", "", "packages of dcs/db-1, which"},
		{`{"held": ["users/db-1"]}`, "postgresql-15", "16", "another release series"},
		{`{}`, "postgresql-15", "16", ""},
	} {
		var plan installer.Plan
		for name := range strings.FieldsSeq(c.changes) {
			plan.Changes = append(plan.Changes, installer.Change{Package: name})
		}
		a := withArguments(t, d, c.arguments)
		if c.series != "" {
			a.target = release.OfPackage("postgresql-"+c.series, c.series+".1-1")
		}
		if err := a.refuseOtherUpgrades(plan); (err == nil) != (c.want == "") || !strings.Contains(fmt.Sprint(err), c.want) {
			t.Errorf("want %+v; got %v", c, err)
		}
	}
}

func TestAnUnreadableEntryRefusesWorkOnTheMachine(t *testing.T) {
	d, dir := beside(t, nil, samePackage, otherPackage)
	if got := d.machineCheck.unreadable(); got != nil {
		t.Fatalf("want no caveat; got %+v", got)
	}
	file := dir.Path(otherPackage.Key())
	if err := os.WriteFile(file, []byte("{"), 0o644); err != nil {
		t.Fatal(err)
	}
	got := d.machineCheck.unreadable()
	if len(got) != 1 || got[0].Obstacle != record.ObstacleSharedMachine || !strings.Contains(got[0].Cause, file) || !slices.Equal(got[0].Actions, record.MachineActions) {
		t.Errorf("want a refusal that names %s; got %+v", file, got)
	}
	if got := pathsOf(d.neighbours()); !slices.Equal(got, []string{"users/db-1"}) {
		t.Errorf("want the other neighbour still named; got %q", got)
	}
}

func TestANeighboursOwnFileSaysWhetherItsContainerIsStartedAfterABoot(t *testing.T) {
	manual := entries.Of("a.yaml", &config.Agent{Datastore: &config.Datastore{Container: &config.Container{Name: "vault", Engine: "docker"}, Accept: []string{config.AcceptManualStart}}})
	manual.Cluster, manual.Node = "vault", "db-1"
	d, _ := beside(t, func(f *config.Datastore) { f.Accept = []string{config.AcceptManualStart} }, contained, manual)
	for _, e := range []entries.Entry{contained, manual} {
		if got, want := d.startedByHand(d.host.Open(refOf(&e)).Ref()), e.Container == "vault"; got != want {
			t.Errorf("%s: want %t; got %t", e.Container, want, got)
		}
	}
}
