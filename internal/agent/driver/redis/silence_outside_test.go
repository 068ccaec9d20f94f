//go:build integration && outside

package redis

import (
	"context"
	"fmt"
	"os"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/replicante-io/playbooks/internal/agent/machine"
	"github.com/replicante-io/playbooks/internal/failpoint"
	"github.com/replicante-io/playbooks/internal/retry"
	"github.com/replicante-io/playbooks/record"
	"github.com/replicante-io/playbooks/tests/drivertest"
	"github.com/replicante-io/playbooks/tests/testenv"
)

// sees waits until the output of a replictl command matches a pattern, and returns the pattern's first group, or else the match.
func sees(f *drivertest.Fleet, command, pattern string) (found string) {
	f.T.Helper()
	f.Follow(drivertest.Advice{Pattern: pattern, Follow: func(_ *drivertest.Fleet, _ drivertest.Cluster, parts []string) { found = parts[0] }}, nil, strings.Fields(command)...)
	return found
}

// awaitGone waits until the key of a dead agent has expired.
func awaitGone(f *drivertest.Fleet, s *drivertest.Server) {
	f.T.Helper()
	f.AwaitNode(s, "is gone", func(n record.Node) bool { return !n.Present })
}

// moveSlots moves one empty slot from the first primary to the second every four seconds, until end() is called.
func (l *lab) moveSlots() (end func()) {
	ctx, cancel := context.WithCancel(l.Context())
	from, to := l.nodeID(0), l.nodeID(1)
	var moving sync.WaitGroup
	moving.Go(func() {
		for slot := 0; slot == 0 || retry.Sleep(ctx, 4*time.Second); slot++ {
			for _, step := range []struct {
				on       int
				verb, id string
			}{{1, "IMPORTING", from}, {0, "MIGRATING", to}, {1, "NODE", to}, {0, "NODE", to}, {2, "NODE", to}} {
				if err := l.clients[step.on].Do(context.WithoutCancel(ctx), "CLUSTER", "SETSLOT", slot, step.verb, step.id).Err(); err != nil {
					l.Errorf("want the resharding undisturbed; got %v", err)
					return
				}
			}
		}
	})
	l.Cleanup(moving.Wait)
	return cancel
}

// A run waits for a split brain, a dump or a resharding to end. The agent that reports the problem is restarted, and later stays dead
// for a while. Both faults happen as soon as the run waits, and again after the problem has lasted for some time.
func TestADangerOutlastsItsAgent(t *testing.T) {
	t.Parallel()
	plain := func(in *drivertest.Lab) *lab {
		return replicated(in, testenv.Redis(t), ", primary: in_place", "save 3600 1", "save 3600 1", "save 3600 1")
	}
	for name, danger := range map[string]struct {
		start           func(*drivertest.Lab) *lab
		reporter, stops int
		begin           func(*lab) (end func())
		says, whileDead string
	}{
		"split": {plain, 2, 1, func(l *lab) func() {
			l.do(2, "REPLICAOF NO ONE")
			return func() { l.do(2, fmt.Sprint("REPLICAOF 127.0.0.1 ", l.ports[0])) }
		}, "separately on redis-3", "is split.*silent for.*node disable redis-3"},
		"dump": {plain, 1, 1, func(l *lab) func() {
			l.do(0, "SET key 1")
			l.do(0, "WAIT 2 0")
			l.do(1, "CONFIG SET rdb-key-save-delay 1000000000")
			l.do(1, "BGSAVE")
			return func() {
				l.do(1, "CONFIG SET rdb-key-save-delay 0")
				l.do(0, "FLUSHALL") // this also ends a save
			}
		}, "a BGSAVE", "may still be busy with a backup.*silent for.*node disable redis-2"},
		"resharding": {func(in *drivertest.Lab) *lab { return clustered(in, testenv.Redis(t), "", "", "") }, 0, 0,
			func(l *lab) func() { return l.moveSlots() },
			"is busy with a data migration", "may still be busy with a data migration.*node disable redis-1"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			l := danger.start(drivertest.NewLab(t))
			f, reporter := l.attach(), l.servers[danger.reporter]
			defer f.ShowIfFailed()
			end := danger.begin(l)
			run := f.StartRun(record.RunRequest{Playbook: drivertest.Quick, Cluster: drivertest.ClusterID, Nodes: []string{l.servers[danger.stops].Name}})
			for _, staysDead := range []bool{false, true, false, true} {
				sees(f, "run get last", danger.says)
				started := f.Node(reporter).StartTS
				f.Agents[reporter.Name].Kill()
				if staysDead {
					awaitGone(f, reporter)
					sees(f, "run get last", danger.whileDead)
				}
				f.StartAgentOf(reporter)
				f.AwaitNode(reporter, "reports the danger again", func(n record.Node) bool {
					isNew := n.StartTS.After(*started) && n.Status != record.StatusUnreachable
					if isNew && (n.Status != record.StatusHealthy || n.Upkeep.NeedsRestart != "") {
						t.Fatalf("want the node as well as before; got %s: %s, %+v", n.Status, n.StatusReason, n.Upkeep)
					}
					return isNew && (len(n.Upkeep.OtherWork) > 0 || n.SplitSide != nil)
				})
			}
			var nodes []record.RunNode
			f.Read(&nodes, "run", "nodes", run.ID)
			if slices.ContainsFunc(nodes, func(n record.RunNode) bool { return len(n.Actions) > 0 }) {
				t.Fatalf("want no action while the danger lasts; got %+v", nodes)
			}
			end()
			f.AwaitDone(run.ID)
		})
	}
}

func TestOnlyNeededWaitsForADeadAgentWhoseFileChanges(t *testing.T) {
	t.Parallel()
	in := drivertest.NewLab(t)
	l := replicated(in, testenv.Redis(t), ", watch_files: ["+in.WriteFile("watched.conf", "1")+"]", "", "", "")
	f, s := l.attach(), l.servers[1]
	defer f.ShowIfFailed()
	for content, want := range map[string]string{"1": `redis-2 \(no restart needed`, "2": "1 DONE"} {
		in.WriteFile("watched.conf", "1")
		says(f, 0, quickly+" --node redis-2 -p only_needed=true")
		f.Agents[s.Name].Kill()
		in.WriteFile("watched.conf", content)
		awaitGone(f, s)
		says(f, 0, "node get redis-2", "Needs restart: unknown")
		run := f.StartRun(record.RunRequest{Playbook: drivertest.Quick, Cluster: drivertest.ClusterID, Nodes: []string{s.Name}, Params: record.Document{"only_needed": true}})
		sees(f, "run get last", "only the node's agent can tell.*node disable redis-2")
		f.StartAgentOf(s)
		f.AwaitDone(run.ID)
		sees(f, "run get last", want)
	}
}

// The agent dies after it has asked Sentinel for the failover. A person finishes the hand-over, and the server rewrites its file.
func TestAReturningAgentPutsAFileBackOnlyIfNobodyHasChangedIt(t *testing.T) {
	t.Parallel()
	for name, change := range map[string]func(*lab){
		"no change": nil,
		"an edit":   func(l *lab) { l.appendToFile(0, "timeout 77") },
		"a saved CONFIG SET": func(l *lab) {
			l.do(0, "CONFIG SET timeout 77")
			l.do(0, "CONFIG REWRITE")
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			l := underSentinel(patient)(drivertest.NewLab(t)).(*lab)
			f, s, checkFile := l.attach(), l.servers[0], l.editPrimary()
			defer f.ShowIfFailed()
			saved := l.file(0)
			l.Must(f.Agents[s.Name].Arm(t.Context(), failpoint.HandingOver, 2, "kill"))
			f.Apply(once("hand_over"))
			f.Do("run", "start", "once", "--node", s.Name, "--yes")
			f.Timeout.Until(t, "a replica is promoted", func() bool { return len(l.Primaries(t.Context())) == 2 && !f.Agents[s.Name].Running() })
			l.Must(follow(t.Context(), l.clients[0], l.client(l.Primaries(t.Context())[1]).Options().Addr))
			l.do(0, "CLIENT UNPAUSE")
			l.do(0, "CONFIG REWRITE")
			awaitGone(f, s)
			if change != nil {
				change(l)
			}
			theirs := l.file(0)
			f.StartAgentOf(s)
			if change == nil {
				f.AwaitHealthy()
				checkFile()
				return
			}
			kept := sees(f, "doctor", `kept its copy as (\S+-[0-9a-f]{8})`)
			text, info, err := machine.ReadFile(kept)
			if err != nil || string(text) != saved || info.Mode().Perm() != 0o600 || l.file(0) != theirs {
				t.Errorf("want the file left alone, and the saved text in %s with mode 0600; got %v, %v, and the file\n%s", kept, info, err, l.file(0))
			}
		})
	}
}

func TestAReturningAgentDoesNotDemoteAServerThatAPersonHasPromoted(t *testing.T) {
	t.Parallel()
	l := replicated(drivertest.NewLab(t), testenv.Redis(t), "", "", "", "")
	f, s := l.attach(), l.servers[1]
	defer f.ShowIfFailed()
	l.Must(f.Agents[s.Name].Arm(t.Context(), failpoint.Restarted, 1, "kill"))
	f.Apply(once("restart"))
	f.Do("run", "start", "once", "--node", s.Name, "--yes")
	awaitGone(f, s)
	l.do(1, "REPLICAOF NO ONE")
	f.StartAgentOf(s)
	sees(f, "doctor", "somebody has made it a primary")
	if !slices.Contains(l.Primaries(t.Context()), s) {
		t.Error("want the server left as a primary")
	}
}

func TestANewAgentKnowsThatAnOldPrimaryMustStartAsAReplica(t *testing.T) {
	t.Parallel()
	l := underSentinel(patient)(drivertest.NewLab(t)).(*lab)
	f, s, before := l.attach(), l.servers[0], l.file(0)
	defer f.ShowIfFailed()
	says(f, 0, "run start builtin.switchover -p settle=1s --yes --wait")
	f.Agents[s.Name].Kill()
	awaitGone(f, s)
	l.Must(os.WriteFile(s.Command[1], []byte(before), 0o644))
	f.StartAgentOf(s)
	sees(f, "node get redis-1", "would start as a second primary")
}

func TestTheLastLineNamesAnAnnouncedChangeThatARewriteHasUndone(t *testing.T) {
	t.Parallel()
	l := replicated(drivertest.NewLab(t), testenv.Redis(t), "", "", "", "")
	f := l.attach()
	defer f.ShowIfFailed()
	l.appendToFile(1, "databases 32")
	l.appendToFile(2, "databases 32")
	l.servers[1].OnStop(func() { l.clients[2].ConfigRewrite(t.Context()) }) // as Sentinel does in a failover
	printed := strings.TrimSpace(f.Do(strings.Fields(quickly + " --node redis-2 --node redis-3")...))
	if last := printed[strings.LastIndex(printed, "\n")+1:]; !strings.Contains(last, "not changed: databases on redis-3;") {
		t.Errorf("want the setting and its node in the last line; got\n%s", printed)
	}
}

func TestOneRefusalLeadsToTheHoldOfAStray(t *testing.T) {
	t.Parallel()
	l := replicated(drivertest.NewLab(t), testenv.Redis(t), "", "", "", "")
	f := l.attach()
	defer f.ShowIfFailed()
	l.do(2, "REPLICAOF NO ONE")
	l.appendToFile(2, "no-such-directive 1")
	sees(f, "node list", "is split")
	says(f, 1, "node hold redis-3", "2 reasons", "would lose data", "would not start again", "Save those writes first")
	says(f, 1, "node hold redis-3 --override bad_start --reason test", "--override bad_start --override data_loss")
	f.Follow(drivertest.Replictl(`replictl (node hold .*--for 2h.* WHY)`), nil, "node", "hold", "redis-3", "--for", "2h")
}

func TestASwitchoverWhoseRoleHasMovedBackAdvisesANewRun(t *testing.T) {
	t.Parallel()
	l := clustered(drivertest.NewLab(t), testenv.Redis(t), "", "", "")
	f := l.attach()
	defer f.ShowIfFailed()
	f.Do("run", "start", "builtin.switchover", "-p", "to=redis-4", "-p", "settle=10s", "--yes")
	sees(f, "run get last", "has to stay healthy")
	l.do(0, "CLUSTER FAILOVER TAKEOVER") // a plain failover may time out so soon after another
	if screen := sees(f, "run get last", ".*has moved again.*"); strings.Contains(screen, "run retry") || strings.Contains(screen, "run resolve") {
		t.Errorf("want neither a retry nor a resolve advised; got %s", screen)
	}
	says(f, 0, sees(f, "run get last", `replictl (run start .*to=redis-4)`)+" --yes --wait")
	if !slices.Contains(l.Primaries(t.Context()), l.servers[3]) {
		t.Error("want redis-4 as a primary")
	}
}
