//go:build outside

package postgresql

import (
	"context"
	"fmt"
	"path/filepath"
	"strconv"
	"strings"
	"testing"

	"github.com/replicante-io/playbooks/tests/drivertest"
	"github.com/replicante-io/playbooks/tests/testenv"
)

func TestAPlainPrimaryHandsOverWithoutALoss(t *testing.T) {
	t.Parallel()
	run := func(name string, programs func(*testing.T) string, standbys int, settings string, faults bool) {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			programs := programs(t)
			drivertest.RunHandOvers(t, drivertest.HandOvers{Faults: faults, Start: func(in *drivertest.Lab) drivertest.PlainCluster {
				return newPlainLab(in, programs, standbys, settings).handingOver(findPrimary)
			}})
		})
	}
	run("asynchronous", debian, 2, "", true)
	run("synchronous", debian, 2, `synchronous_standby_names = 'ANY 1 ("pg-1", "pg-2", "pg-3")'`, testenv.FullMatrix())
	run("synchronous pair", debian, 1, `synchronous_standby_names = '*'`, false)
	for _, version := range append([]string{"13"}, testenv.Versions("18", "16")...) {
		run(version, func(t *testing.T) string { return conda(t, version) }, 2, "", false)
	}
}

func TestTheNewPrimaryArchivesAndOtherStandbysKeepTheirNature(t *testing.T) {
	t.Parallel()
	in := drivertest.NewLab(t)
	archive := filepath.Dir(in.WriteFile("archive/.keep", ""))
	in.Own(archive)
	settings := fmt.Sprintf("archive_mode = on\narchive_command = 'cp %%p %s/%%f'", archive)
	l := newPlainLab(in, debian(t), 1, settings)
	first, second := l.members[0], l.members[1]
	delayed := l.standby(first.address, true, settings+"\nrecovery_min_apply_delay = 2s")
	cascaded := l.standby(second.address, true, settings)
	l.handingOver(findPrimary)
	h := l.Attach().WithWriters(cascading{l, cascaded, second})
	defer h.ShowIfFailed()
	awaitPlan(h, delayed, "delayed standby")
	awaitPlan(h, cascaded, "pg-4 replicates from another replica")
	h.SwitchTo(second.Server)
	delayed.awaitSQL("SHOW recovery_min_apply_delay", "2s")
	last := second.sql("SELECT pg_walfile_name(pg_switch_wal())")
	h.Timeout.For(t, "the archive has each segment", func() error {
		files, _ := filepath.Glob(archive + "/" + strings.Repeat("?", len(last)))
		want, _ := strconv.ParseInt(last[len(last)-8:], 16, 0)
		if len(files) < int(want) || filepath.Base(files[len(files)-1]) != last {
			return fmt.Errorf("it has %q", files)
		}
		return nil
	})
	h.Judge()
}

// cascading is a lab in which one standby always follows the same member.
type cascading struct {
	*plainLab
	below, upstream *member
}

func (c cascading) Follows(ctx context.Context, s, primary *drivertest.Server) error {
	if s == c.below.Server {
		primary = c.upstream.Server
	}
	return c.plainLab.Follows(ctx, s, primary)
}

func TestAFenceThatSomebodyRemovesMakesNoSecondPrimary(t *testing.T) {
	t.Parallel()
	l := newPlainLab(drivertest.NewLab(t), debian(t), 1, "").handingOver(findPrimary)
	h := l.Attach().WithWriters(l)
	defer h.ShowIfFailed()
	primary := l.members[0]
	run := h.FreezeAt(primary.Server, "after released", l.members[1].Server)
	primary.awaitSQL("SELECT pg_is_in_recovery()", "t")
	primary.stop()
	primary.remove("standby.signal")
	primary.startAgain()
	primary.sql("INSERT INTO public.written VALUES (-1)")
	h.Agents[primary.Name].Thaw()
	if got := h.AwaitSettled(); got != primary.Server || primary.sql("SELECT count(*) FROM public.written WHERE n = -1") != "1" {
		t.Errorf("want the role to stay where the last write is; got %s", got.Name)
	}
	h.EndRun(run)
	h.Judge()
}

func TestSetUpMakesAJoinedNodeHandOver(t *testing.T) {
	t.Parallel()
	l := newPlainLab(drivertest.NewLab(t), debian(t), 2, "")
	l.withAgents("")
	h := l.Attach().WithWriters(l)
	defer h.ShowIfFailed()
	if plan := h.Try("", nil, "plan", "builtin.restart").Stdout; !strings.Contains(plan, "repliagent hand-over set-up") {
		t.Errorf("want the plan that leaves the primary out to name the way; got:\n%s", plan)
	}
	flags := []string{"hand-over", "set-up", "--replication-user", "replicator", "--replication-password-file", l.PasswordFile}
	if printed, ok := h.On(h.Agents["pg-1"], flags...); ok || !strings.Contains(printed, "say how clients find") {
		t.Error("want no default for the clients")
	}
	for _, agent := range h.Agents {
		if printed, ok := h.On(agent, append(flags, "--clients", "find_primary")...); !ok || strings.Contains(printed, "warning") {
			t.Fatal("want the set-up to succeed without a warning")
		}
		agent.Kill()
		l.Must(agent.Start(t.Context()))
	}
	h.AwaitSettled()
	awaitPlan(h, l.members[2])
	h.SwitchTo(l.members[2].Server)
	h.Judge()
}

func TestJoinSetsAHandOverUpAndPrintsWhatToGrant(t *testing.T) {
	t.Parallel()
	l := newLab(drivertest.NewLab(t), debian(t), "")
	standby, invitation := l.standby(l.members[0].address, true, ""), l.Invite()
	printed, ok := invitation.JoinAnswering("hand_over\n"+l.members[0].address+", "+standby.address+"\nyes\nreplicator\nits password\n", standby.Server, Kind.Name, standby.address)
	if !ok || !strings.Contains(printed, "local all postgres peer") {
		t.Error("want the join to succeed, and to name the missing rule")
	}
	for _, want := range []string{"primary: hand_over", "clients: find_primary", "user: replicator", l.members[0].address} {
		if file := invitation.File(standby.Server); !strings.Contains(file, want) || strings.Contains(file, "its password") {
			t.Errorf("want %q and no password in the file; got:\n%s", want, file)
		}
	}
}

func TestAStandbyGetsARotatedPasswordOfReplication(t *testing.T) {
	t.Parallel()
	l := newPlainLab(drivertest.NewLab(t), debian(t), 1, "").handingOver(findPrimary)
	file := l.WriteFile("replication.pw", drivertest.Password)
	for _, m := range l.members {
		m.Datastore = strings.Replace(m.Datastore, "replicator, password: {file: "+l.PasswordFile, "replicator, password: {file: "+file, 1)
	}
	h := l.Attach().WithWriters(l)
	defer h.ShowIfFailed()
	standby, primary := l.members[0], l.members[1]
	h.SwitchTo(primary.Server)
	primary.sql("ALTER ROLE replicator PASSWORD 'rotated'")
	l.WriteFile("replication.pw", "rotated")
	l.Restart(standby.Server)
	h.Judge()
}

func TestSetUpAsksForTheMembersIfTheyShareAHost(t *testing.T) {
	t.Parallel()
	l := newPlainLab(drivertest.NewLab(t), debian(t), 1, "")
	l.members[0].Datastore = fmt.Sprintf("driver: postgresql, address: '%s', user: replicante, %s", l.members[0].address, l.Secured())
	f := l.Attach()
	if printed, ok := f.On(f.Agents["pg-1"], "hand-over", "set-up", "--clients", "find_primary", "--replication-user", "replicator"); ok || !strings.Contains(printed, "--members") {
		t.Error("want the set-up to ask for --members")
	}
}
