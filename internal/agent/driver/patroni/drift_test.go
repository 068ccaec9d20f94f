//go:build outside

package patroni

import (
	"slices"
	"strings"
	"testing"

	"github.com/replicante-io/playbooks/internal/agent/driver"
	"github.com/replicante-io/playbooks/record"
	"github.com/replicante-io/playbooks/tests/drivertest"
)

// pair starts two members.
func pair(major int, login bool) func(*drivertest.Lab) drivertest.Copies {
	return func(in *drivertest.Lab) drivertest.Copies {
		l := newLab(in, major, "", "", "")
		if login {
			l.grantSQL()
		}
		return l
	}
}

// withSlot starts two members with a permanent logical slot.
func withSlot(major int, login bool) func(*drivertest.Lab) drivertest.Copies {
	return func(in *drivertest.Lab) drivertest.Copies {
		l := newLab(in, major, logical, "", "")
		l.addSlot()
		if login {
			l.grantSQL()
		}
		return l
	}
}

var editConfig = drivertest.Advice{Pattern: `Run patronictl (edit-config -p \w+=\w+)\.`, Follow: func(_ *drivertest.Fleet, c drivertest.Cluster, parts []string) {
	l := c.(*lab)
	l.Command(slices.Concat([]string{l.patroni + "ctl", "-c", l.Dir + "/pg-1/patroni.yml"}, strings.Fields(parts[0]), []string{"--force"})...)
}}

// grantSQL gives the agents a SQL user with only the rights that repliagent check prints.
func (l *lab) grantSQL() {
	_, granted, _ := strings.Cut(rights(driver.Config{}), "\n--")
	l.members[0].sql("--" + strings.Replace(granted, "PASSWORD'", drivertest.Password+"'", 1))
	for _, n := range l.members {
		n.Datastore += ", sql: {" + l.Secured() + "}"
	}
}

// configuring returns a change of parameters in /config, which waits until the members have processed it.
func configuring(parameters string) func(*drivertest.Fleet, drivertest.Copies) {
	return func(f *drivertest.Fleet, c drivertest.Copies) {
		c.(*lab).members[0].configure(`{"postgresql": {"parameters": {` + parameters + `}}}`)
		for _, n := range c.(*lab).members {
			f.AwaitNode(n.Server, "has processed the change", func(n record.Node) bool { return n.Attributes["pending_restart"] == true && n.UnsafeToStop == "" })
		}
	}
}

func allHave(name, value string, elections int) func(*drivertest.Fleet, drivertest.Copies, record.Run) {
	return func(f *drivertest.Fleet, c drivertest.Copies, run record.Run) {
		if got, _ := c.Elections(f.T.Context()); got != elections {
			f.T.Errorf("want %d elections; got %d", elections, got)
		}
		for _, n := range f.RunNodes(run.ID) {
			member := c.(*lab).node(f.Server(n.Node))
			if got := member.sql("SHOW " + name); got != value {
				f.T.Errorf("want %s %s on %s; got %s", name, value, n.Node, got)
			}
			if r := n.StartReport(); strings.Contains(member.Datastore, "sql:") && (r == nil || len(r.Changes) != 1 || r.Changes[0].After != value) {
				f.T.Errorf("want only %s in the record of %s; got %+v", name, n.Node, r)
			}
		}
	}
}

func TestARestartUnderPatroniHoldsNoSurprise(t *testing.T) {
	t.Parallel()
	first, needed, lowering := []string{"-p", "primary_first=true"}, []string{"-p", "only_needed=true"}, configuring(`"max_connections": 80`)
	lowerLevel := drivertest.Drift{Name: "a logical slot and a lower level", Start: withSlot(3, false), Apply: configuring(`"wal_level": "replica"`), PartlyChecked: true,
		Harm: record.HarmFileError, Names: []string{"wal_level", "cdc"}}
	withLogin := lowerLevel.Advised(editConfig)
	withLogin.Start, withLogin.PartlyChecked = withSlot(3, true), false
	drivertest.RunDrifts(t, []drivertest.Drift{
		lowerLevel, withLogin,
		{Name: "control", Start: pair(3, true)},
		{Name: "raised", Start: pair(4, true), Apply: configuring(`"max_connections": 120`), Names: []string{"100 120"}, Then: allHave("max_connections", "120", 1)},
		{Name: "lowered", Start: pair(3, true), Apply: lowering, Harm: record.HarmReplicaLimit, Names: []string{"max_connections", "primary_first=true"}},
		{Name: "primary first", Start: pair(4, true), Apply: lowering, Args: first, Then: allHave("max_connections", "80", 0)},
		{Name: "primary first where needed without a login", Start: pair(3, false), Apply: lowering, Args: slices.Concat(first, needed), PartlyChecked: true,
			Then: allHave("max_connections", "80", 0)},
		{Name: "just changed", Start: pair(4, false), Args: needed, PartlyChecked: true, Then: allHave("max_files_per_process", "900", 1),
			Apply: func(_ *drivertest.Fleet, c drivertest.Copies) {
				c.(*lab).members[0].configure(`{"postgresql": {"parameters": {"max_files_per_process": 900}}}`)
			}},
		{Name: "a lost directory of the data", Start: pair(4, true), Harm: record.HarmUnmetNeed, Names: []string{"pg_twophase"},
			Apply: func(f *drivertest.Fleet, _ drivertest.Copies) {
				f.Lab.Command("rmdir", f.Lab.Dir+"/pg-2/data/pg_twophase")
			}},
		{Name: "bad line", Start: pair(4, true), Harm: record.HarmFileError, Names: []string{"postgresql.base.conf"},
			Apply: func(f *drivertest.Fleet, _ drivertest.Copies) {
				f.Lab.WriteFile("pg-2/data/postgresql.base.conf", "work_mem = 4mb\n")
			}},
	}...)
}
