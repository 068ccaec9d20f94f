//go:build outside

package opensearch

import (
	"errors"
	"fmt"
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/replicante-io/playbooks/internal/agent/driver"
	"github.com/replicante-io/playbooks/internal/agent/driver/recorded"
	"github.com/replicante-io/playbooks/internal/agent/driver/statustest"
	"github.com/replicante-io/playbooks/record"
	"github.com/replicante-io/playbooks/tests/drivertest"
	"github.com/replicante-io/playbooks/tests/testenv"
	"github.com/replicante-io/playbooks/tests/wait"
)

func TestOpenSearchIsRestartedWithoutALoss(t *testing.T) {
	t.Parallel()
	for _, version := range []string{two, three} {
		t.Run(version, func(t *testing.T) {
			t.Parallel()
			drivertest.Run(t, drivertest.Topology{Name: "OpenSearch " + version, Elections: 1, FailsOver: true, NoPassword: version == three,
				Measured: version == three, MoreFindings: drivertest.KillTwoVoters(0, record.FindingWritesDown),
				Only: map[string][]string{two: drivertest.Basics("wrong password")}[version],
				Start: func(in *drivertest.Lab) drivertest.Cluster {
					return (&lab{Lab: in, version: version, secured: version == two}).start(both, both, both)
				}})
		})
	}
}

var grantRights = drivertest.Advice{Pattern: `repliagent\s+check\s+lists\s+the\s+required\s+privileges`, Follow: func(f *drivertest.Fleet, c drivertest.Cluster, _ []string) {
	f.FollowIn(drivertest.Advice{Pattern: `(PUT) (\S+/roles/\w+) (\{.*?\})`, Follow: func(_ *drivertest.Fleet, _ drivertest.Cluster, parts []string) {
		c.(*lab).do(parts[0], "/"+parts[1], parts[2])
	}}, c, func() string {
		printed, _ := f.Check(f.Lab.Servers[0])
		return printed
	})
}}

func TestOpenSearchFaultsAreSeenAndLoseNothing(t *testing.T) {
	t.Parallel()
	const beforeLimit, afterLimit = 1, 2
	type trial = drivertest.FaultTrial
	start := func(version string) func(*drivertest.Lab) drivertest.Direct {
		return func(in *drivertest.Lab) drivertest.Direct {
			return (&lab{Lab: in, version: version, secured: version == two}).start(both, both, both)
		}
	}
	everywhere := func(in *drivertest.Lab) drivertest.Direct { // the test's clients cannot tell that only some shards are down
		l := start(three)(in).(*lab)
		l.do("PUT", "/numbers/_settings", `{"number_of_replicas": 2}`)
		l.awaitGreen("numbers")
		return l
	}
	others := func(tr *trial) []*drivertest.Server {
		return slices.DeleteFunc(slices.Clone(tr.Lab.Servers), func(s *drivertest.Server) bool { return s == tr.Primary })
	}
	drivertest.RunFaults(t, []drivertest.Fault{
		{Name: "settings denied", Start: start(two), Names: []string{"limit allocation", "403"}, Advice: []drivertest.Advice{grantRights},
			Inject: func(tr *trial) func() error {
				tr.Cluster.(*lab).do("PUT", "/_plugins/_security/api/roles/replicante", `{"cluster_permissions": ["cluster_monitor"]}`)
				return nil
			}},
		{Name: "others hang before the limit", Start: start(three), Phase: beforeLimit, Inject: drivertest.Freezing(others), Names: []string{"does not answer"}},
		{Name: "node and agent hang after the limit", Start: everywhere, Phase: afterLimit, FreezeAgent: true, Names: []string{"does not answer"},
			Inject: func(tr *trial) func() error {
				thaw := tr.Primary.Freeze()
				// The thawed agent stops the manager at once. Unless the clients write first, they measure the hang and the election as one outage.
				return func() error {
					thaw()
					tr.AwaitWrites()
					return nil
				}
			}},
		{Name: "snapshot", Start: start(three), Work: record.WorkBackup, Names: []string{"snapshot nightly"}, Inject: func(tr *trial) func() error {
			l := tr.Cluster.(*lab)
			l.addBulky(tr.Primary.Name)
			l.do("PUT", "/_snapshot/slow", `{"type": "fs", "settings": {"location": "slow", "max_snapshot_bytes_per_sec": "40kb"}}`)
			l.do("PUT", "/_snapshot/slow/nightly", "")
			return func() error {
				wait.ForText(tr.T, `"SUCCESS"`, func() string { time.Sleep(time.Second); return l.do("GET", "/_snapshot/slow/nightly", "") })
				return nil
			}
		}},
	}...)
}

func restart(f *drivertest.Fleet, args ...string) (run record.Run) {
	f.Read(&run, append([]string{"run", "start", drivertest.Quick, "--yes"}, args...)...)
	return run
}

func awaitUnsafe(f *drivertest.Fleet, s *drivertest.Server, text string) {
	f.T.Helper()
	f.AwaitNode(s, "objects with "+text, func(n record.Node) bool { return strings.Contains(n.UnsafeToStop, text) })
}

// followLasting follows the advice for an obstacle that needs an operator (Upkeep.Lasting), and waits until the obstacle is gone.
func followLasting(f *drivertest.Fleet, s *drivertest.Server, pattern string, follow func(parts []string)) {
	f.T.Helper()
	advice := drivertest.Advice{Pattern: pattern, Follow: func(_ *drivertest.Fleet, _ drivertest.Cluster, parts []string) { follow(parts) }}
	f.FollowIn(advice, nil, func() string { return fmt.Sprint(f.Node(s).Upkeep.Lasting) })
	f.AwaitNode(s, "needs no person", func(n record.Node) bool { return len(n.Upkeep.Lasting) == 0 })
}

const advisedRequest = `send (PUT) (\S+) (\{.*?\}\})`

func (l *lab) send(parts []string) { l.do(parts[0], "/"+parts[1], parts[2]) }

func TestAllocationIsRestoredIfANodeNeverReturnsUnlessAPersonHasChangedIt(t *testing.T) {
	t.Parallel()
	l := (&lab{Lab: drivertest.NewLab(t), version: three, options: "allocation_timeout: 30s"}).start(both, dataOnly, dataOnly)
	f := l.Attach()
	defer f.ShowIfFailed()
	f.AwaitHealthy()
	writer := drivertest.StartWriter(l, 200*time.Millisecond)
	defer writer.Stop()

	t.Log("a person changes the setting during a hold")
	f.Do("node", "hold", "os-2")
	wait.ForText(t, `enable":"primaries"`, l.settings)
	if second := f.Try("", nil, "node", "hold", "os-3", "--timeout", "3s"); second.Exit == 0 {
		t.Fatal("want one hold at a time")
	}
	l.set("persistent", enableKey, `"none"`)
	f.Do("node", "release", "os-2")
	awaitUnsafe(f, l.Servers[2], "somebody has set the persistent "+enableKey+" to none")
	f.Follow(drivertest.Advice{Pattern: `somebody has set the (\w+) (\S+) to none[;.]? [Ss]et it to (\w+)`,
		Follow: func(_ *drivertest.Fleet, _ drivertest.Cluster, parts []string) { l.set(parts[0], parts[1], parts[2]) }}, nil, "node", "get", "os-3")
	f.AwaitNode(l.Servers[2], "is safe to stop", func(n record.Node) bool { return n.UnsafeToStop == "" })
	l.set("persistent", enableKey, `"none"`)
	followLasting(f, l.Servers[2], advisedRequest, l.send)
	l.set("persistent", enableKey, `"none"`)

	t.Log("a transient setting hides that one, and the machine dies during its restart")
	l.set("transient", enableKey, `"all"`)
	l.do("PUT", "/numbers/_settings", `{"index.unassigned.node_left.delayed_timeout": "1s"}`)
	before, victim := l.settings(), l.Servers[2]
	victim.Command = []string{"true"}
	victim.OnStop(f.Agents[victim.Name].Kill)
	restart(f, "--node", victim.Name)
	f.Timeout.Until(t, "the machine is gone", func() bool { return !f.Agents[victim.Name].Running() })
	f.Replicas[0].Kill()
	if now := l.settings(); !strings.Contains(now, `"transient":{"`+enableKey+`":"primaries"}`) {
		t.Fatalf("want the transient setting limited; got %s", now)
	}
	l.do("GET", "/_cluster/health?wait_for_nodes=2&wait_for_status=green", "")
	if now := l.settings(); now != before {
		t.Errorf("want the settings %s; got %s", before, now)
	}
	l.wantAll(writer)
}

func (l *lab) wantAll(writer *drivertest.Writer) {
	writer.Stop()
	stored, err := l.Written(l.Context())
	if lost := writer.Lost(stored, func(time.Time) bool { return false }); err != nil || len(lost) > 0 || writer.Count() == 0 {
		l.Errorf("want all of %d writes; got %v, and lost %v", writer.Count(), err, lost)
	}
}

// Each restart here starts version 3, because conda-forge has no two releases of one major version.
func TestAYellowClusterIsUpgradedInOrderButALastCopyIsKept(t *testing.T) {
	t.Parallel()
	l := (&lab{Lab: drivertest.NewLab(t), version: two}).start(both, both, both, dataOnly)
	l.addIndex("crowded", `"number_of_replicas": 9`)
	l.addIndex("pinned", `"number_of_replicas": 2, "routing.allocation.include._name": "os-1,os-4"`)
	l.addIndex("nowhere", `"routing.allocation.require._name": "nobody"`)
	l.addIndex("single", `"number_of_replicas": 0, "routing.allocation.require._name": "os-4"`)
	l.addIndex("stuck", `"number_of_replicas": 1, "routing.allocation.require._name": "os-4"`)
	f, first := l.Attach(), l.Servers[3]
	defer f.ShowIfFailed()
	f.AwaitHealthy()
	awaitUnsafe(f, first, "last started copy of stuck[0]")
	manager, stopped := f.AwaitPrimaries(l)[0], make(chan string, 4)
	for _, s := range l.Servers {
		s.Command = l.command(s.Name, three)
		s.OnStop(func() { stopped <- s.Name })
	}
	writer := drivertest.StartWriter(l, 200*time.Millisecond)
	defer writer.Stop()
	run := restart(f, "-p", "batch=4", "-p", "first_settle=20s")
	if warnings := fmt.Sprint(run.Warnings); !strings.Contains(warnings, "no replica: single") {
		t.Errorf("want a warning of the index without replicas; got %s", warnings)
	}
	recorded.Text(t, "the warnings", fmt.Sprint(run.Warnings), "no node can take some copies of these indices: crowded")
	f.AwaitRun(run.ID, "waits for the last copy", func(r record.Run) bool { return strings.Contains(fmt.Sprint(r.Waiting), "stuck[0]") })
	followLasting(f, first, `copy of (\w+),.* set (\w+) to (\d)`, func(parts []string) {
		l.do("PUT", "/"+parts[0]+"/_settings", fmt.Sprintf("{%q: %s}", parts[1], parts[2]))
	})

	f.AwaitNode(first, "is upgraded", func(n record.Node) bool {
		return n.Status == record.StatusHealthy && strings.HasPrefix(n.StoreVersion, three)
	})
	l.addIndex("newer", `"number_of_replicas": 1, "routing.allocation.require._name": "os-4"`)
	l.do("PUT", "/newer/_doc/1", "{}")
	l.do("PUT", "/newer/_settings", `{"index.routing.allocation.require._name": null}`)
	wait.ForText(t, "node_version", func() string {
		return l.do("POST", "/_cluster/allocation/explain", `{"index": "newer", "shard": 0, "primary": false}`)
	})
	l.record("mixed", 0)
	f.AwaitDone(run.ID)
	if order := []string{<-stopped, <-stopped, <-stopped, <-stopped}; order[0] != first.Name || order[3] != manager.Name {
		t.Errorf("want %s first and %s last; got %v", first.Name, manager.Name, order)
	}
	l.Must(l.Paused(t.Context()))
	l.wantAll(writer)
}

// record saves the answers of a status check, if UPDATE=1 is set. The nodes' IDs become their names.
func (l *lab) record(name string, server int) {
	d := statustest.Open(l.T, Kind, driver.Config{Login: driver.Login{Address: l.addresses[server]}}).Driver.(*opensearch)
	l.do("GET", "/_cluster/health?wait_for_no_initializing_shards=true", "")
	a, err := d.ask(l.Context())
	l.Must(err)
	var replacements []string
	for id, n := range a.State.Nodes {
		replacements = append(replacements, id, n.Name, n.Address, n.Name+":9300")
	}
	recorded.Save(l, name, "OpenSearch "+a.Own.Version, a, replacements...)
}

func TestARestartShowsItsChangesAndAnEmptyStartAndASplit(t *testing.T) {
	t.Parallel()
	l := (&lab{Lab: drivertest.NewLab(t), version: three}).start(both, both, both)
	f := l.Attach()
	defer f.ShowIfFailed()
	f.AwaitHealthy()
	s, file := l.Servers[2], "os-3/config/opensearch.yml"
	original := l.Command("cat", file)
	l.WriteFile(file, original+"thread_pool.write.queue_size: 123\nnode.attr.token: a-secret\n")
	l.addIndex("crowded", `"number_of_replicas": 9, "unassigned.node_left.delayed_timeout": "1h"`)
	f.AwaitNode(s, "mentions the yellow index", func(n record.Node) bool { return strings.Contains(fmt.Sprint(n.Upkeep.Caveats), "stays yellow") })
	run := restart(f, "--node", s.Name)
	f.AwaitDone(run.ID)
	f.AwaitNode(s, "waits for no surplus copy", func(n record.Node) bool { return n.UnsafeToStop == "" })
	l.do("DELETE", "/crowded", "")
	want := []record.SettingChange{{Name: "node.attr.token", Hidden: true}, {Name: "thread_pool.write.queue_size", Before: "(default)", After: "123"}}
	if report := f.RunNodes(run.ID)[2].StartReport(); !slices.Equal(report.Changes, want) || report.NotChecked != "" {
		t.Errorf("want the changes %+v; got %+v", want, report)
	}

	t.Log("the node starts on an empty directory, and founds a cluster")
	s.OnStop(func() { // a plan would refuse an earlier edit
		l.WriteFile(file, strings.NewReplacer("os-3/data", "os-3/empty", "os-1,os-2,", "", "discovery.seed_hosts:", "discovery.seed_hosts: [] #").Replace(original))
	})
	run = restart(f, "--node", s.Name)
	f.AwaitState(run.ID, record.RunFailed)
	wait.ForText(t, "without its data directory", func() string { return f.Try("", nil, "run", "get", run.ID).Stdout })
	f.JudgeAdvisedSplit(s, drivertest.Advice{Pattern: `move its data directory away\. In its configuration, remove (\S+), and list the other nodes in (\S+)\. Then`,
		Follow: func(f *drivertest.Fleet, _ drivertest.Cluster, parts []string) {
			l.Must(errors.Join(s.Stop(), os.Rename(l.Dir+"/os-3/empty", l.Dir+"/os-3/moved")))
			_, seeds, _ := strings.Cut(regexp.MustCompile(`seed_hosts: .*`).FindString(original), " ")
			f.EditFile(l.Dir+"/"+file, func(lines []string) []string {
				lines = slices.DeleteFunc(lines, func(line string) bool { return strings.HasPrefix(line, parts[0]) || strings.HasPrefix(line, parts[1]) })
				return append(lines, parts[1]+": "+seeds)
			})
			l.Must(s.Start())
		}})
}

// The setting belongs to a module, so the manager archives it when it starts without that module.
func TestAPlanNamesAFullDiskAndAnArchivedSettingAndTheirCuresWork(t *testing.T) {
	t.Parallel()
	for _, version := range testenv.Versions(three, two) {
		t.Run(version, func(t *testing.T) {
			t.Parallel()
			l := &lab{Lab: drivertest.NewLab(t), version: version}
			module := l.addModule("reindex")
			l.start(both, dataOnly)
			f, manager, s := l.Attach(), l.Servers[0], l.Servers[1]
			defer f.ShowIfFailed()
			l.set("persistent", "reindex.remote.retry.max_count", "3")
			l.Command("rm", "-r", module)
			l.Must(errors.Join(manager.Stop(), manager.Start()))
			l.awaitGreen("numbers")
			wait.ForText(t, "archived.reindex", l.settings)
			plan := func() string {
				return strings.Join(strings.Fields(f.Try("", nil, "plan", drivertest.Quick, "--node", s.Name).Stdout), " ")
			}
			if _, err := l.try(t.Context(), "PUT", "/_cluster/settings", `{"persistent": {"`+enableKey+`": "all"}}`); err == nil {
				t.Fatal("want a change of the settings refused")
			}
			wait.ForText(t, "archived.reindex.remote.retry.max_count blocks", plan)
			wait.ForText(t, `PUT _cluster/settings {"persistent": {"archived.*": null}}`, plan)
			followLasting(f, s, advisedRequest, l.send)

			const disk = "cluster.routing.allocation.disk."
			l.set("persistent", disk+"threshold_enabled", `true, "`+disk+`watermark.low": "1pb", "`+disk+`watermark.high": "2b", "`+disk+`watermark.flood_stage": "1b"`)
			awaitUnsafe(f, s, "above the low watermark")
			wait.ForText(t, "above the low watermark", plan)
			l.awaitGreen("numbers")
			l.Must(errors.Join(s.Stop(), s.Start()))
			wait.ForText(t, "low watermark", func() string { return l.do("GET", "/_cluster/allocation/explain", "") })
			followLasting(f, s, `stays unassigned, because a disk.*? raise (\S+)\.`, func(parts []string) { l.set("persistent", parts[0], `"3b"`) })
			l.awaitGreen("numbers")
			f.AwaitHealthy()
			f.AwaitDone(restart(f, "--node", s.Name).ID)
		})
	}
}
