//go:build integration && outside

package redis

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/replicante-io/playbooks/internal/agent/driver"
	"github.com/replicante-io/playbooks/internal/failpoint"
	"github.com/replicante-io/playbooks/record"
	"github.com/replicante-io/playbooks/tests/drivertest"
	"github.com/replicante-io/playbooks/tests/testenv"
)

// foreign starts a server of another cluster, and returns the directive that follows that server.
func (l *lab) foreign() string {
	port := l.Port()
	file := l.WriteFile("foreign/redis.conf", l.secured(port)+fmt.Sprintf("dir %s/foreign\nrequirepass %s\n", l.Dir, adminPassword))
	l.Server(&drivertest.Server{Name: "foreign", Command: []string{l.program, file}})
	return fmt.Sprintf("replicaof 127.0.0.1 %d", port)
}

const smallCache = "maxmemory 4mb\nmaxmemory-policy allkeys-random"

// outgrow raises maxmemory at run time, and stores 10 MB.
func (l *lab) outgrow() {
	l.set("maxmemory", "200mb")
	for i := range 200 {
		l.Must(l.clients[0].Set(l.Context(), fmt.Sprint("filler", i), strings.Repeat("x", 50_000), 0).Err())
	}
}

// These values follow the advice of a refused plan.
var (
	removeLine = drivertest.Advice{Pattern: `Correct (?:or remove \w+ in )?line (\d+) of (/\S+\.conf)`,
		Follow: func(f *drivertest.Fleet, _ drivertest.Cluster, parts []string) { f.RemoveLine(parts[1], parts[0]) }}
	writeSetting = drivertest.Advice{Pattern: `Write "(\S+ \S+)" in line (\d+) of (/\S+\.conf)`,
		Follow: func(f *drivertest.Fleet, _ drivertest.Cluster, parts []string) {
			f.EditFile(parts[2], func(lines []string) []string {
				lines[number(parts[1])-1] = parts[0]
				return lines
			})
		}}
	addLineEnd = drivertest.Advice{Pattern: `Add a line end to (/\S+\.conf)`,
		Follow: func(f *drivertest.Fleet, _ drivertest.Cluster, parts []string) {
			f.EditFile(parts[0], func(lines []string) []string { return lines })
		}}
	setAtRunTime = drivertest.Advice{Pattern: `[Ff]irst run (CONFIG SET \w+ \w+)`,
		Follow: func(_ *drivertest.Fleet, c drivertest.Cluster, parts []string) { c.(*lab).do(0, parts[0]) }}
	// The test's clients still use the old password, so the line gets the new password as a second one.
	addPassword = drivertest.Advice{Pattern: `line (\d+) of (/\S+\.conf) defines the user default.*? add the password to it`,
		Follow: func(f *drivertest.Fleet, _ drivertest.Cluster, parts []string) {
			f.EditFile(parts[1], func(lines []string) []string {
				lines[number(parts[0])-1] += " >rotated"
				return lines
			})
		}}
)

func TestDriftedServersAreRefusedOnlyForRealHarms(t *testing.T) {
	t.Parallel()
	type drift = drivertest.Drift
	sharded := func(l *drivertest.Lab) drivertest.Copies { return clustered(l, testenv.Redis(l), "", "", "") }
	dataLoss := []record.Rule{record.CodeDataLoss}
	typo := drift{Name: "a typo on a primary", Start: pair(""), Apply: edit("requirepas "+drivertest.Password, 0), Harm: record.HarmFileError, Names: []string{"line 14 of"}}
	evicting := drift{Name: "maxmemory on a primary", Start: pair(smallCache), Apply: inLab((*lab).outgrow), Harm: record.HarmLosesData, Names: []string{`Write "maxmemory 200mb" in line`}}
	full := drift{Name: "maxmemory without eviction", Start: pair("maxmemory 4mb"), Apply: inLab((*lab).outgrow), Harm: record.HarmStopsWrites, Names: []string{"OOM"}}
	swallowed := drift{Name: "a comment without a line end", Harm: record.HarmLosesData,
		Start: func(l *drivertest.Lab) drivertest.Copies {
			l.WriteFile("conf.d/2.conf", "appendonly yes\n")
			return pair("save \"\"\ninclude " + l.Dir + "/conf.d/*.conf")(l)
		},
		Apply: inLab(func(l *lab) { l.WriteFile("conf.d/1.conf", "hz 20\n# managed") })}
	joined := drift{Name: "a setting without a line end", Start: swallowed.Start, Harm: record.HarmFileError,
		Apply: inLab(func(l *lab) { l.WriteFile("conf.d/1.conf", "hz 20") })}
	relativeAOF := drift{Name: "appendonly in a relative include", Start: pair(""), Harm: record.HarmLosesData, AlsoOverride: dataLoss, Names: []string{"appendonly"},
		Apply: inLab(func(l *lab) {
			l.WriteFile("redis-1/local.conf", "appendonly yes")
			l.appendToFile(0, "include local.conf")
		})}
	foreignReplica := drift{Name: "a foreign source on a replica", Start: pair(""), Apply: inLab(func(l *lab) { l.appendToFile(1, l.foreign()) }), Harm: record.HarmForeignSource}
	hiddenPassword := drift{Name: "a new password that a rewritten line hides", Start: pair(""), Harm: record.HarmCannotFollow, Names: []string{"overrides requirepass"},
		Apply: inLab(func(l *lab) {
			for i, client := range l.clients {
				l.Must(client.ConfigRewrite(l.Context()).Err())
				l.Must(client.Do(l.Context(), "ACL", "SETUSER", "default", ">rotated").Err())
				l.appendToFile(i, "masterauth rotated")
			}
			l.appendToFile(0, "requirepass rotated")
		})}
	drivertest.RunDrifts(t,
		typo, typo.Advised(removeLine), evicting, evicting.Advised(writeSetting), full, full.Advised(writeSetting), swallowed, swallowed.Advised(addLineEnd),
		joined, joined.Advised(addLineEnd),
		relativeAOF, relativeAOF.Advised(setAtRunTime), foreignReplica, foreignReplica.Advised(removeLine), hiddenPassword, hiddenPassword.Advised(addPassword),
		drift{Name: "maxmemory without eviction on a replica", Start: pair(""), Changes: map[string]string{"maxmemory": "4mb"},
			Apply: inLab(func(l *lab) { l.outgrow(); l.appendToFile(1, "maxmemory 4mb") })},
		drift{Name: "maxmemory without eviction that a replica obeys", Start: pair("replica-ignore-maxmemory no"), Harm: record.HarmLosesData,
			Apply: inLab(func(l *lab) { l.outgrow(); l.appendToFile(1, "maxmemory 4mb") })},
		drift{Name: "more replicas than there are", Start: pair(""), Apply: edit("min-replicas-to-write 2", 0, 1), Harm: record.HarmStopsWrites},
		drift{Name: "as many replicas as there are", Start: pair(""), Apply: edit("min-replicas-to-write 1", 0, 1), Changes: map[string]string{"min-replicas-to-write": "1"}},
		drift{Name: "a new ACL rule", Start: pair(""), Apply: edit("user app on >pw ~* +get", 1), PartlyChecked: true, Names: []string{"the ACL rules in"}},
		drift{Name: "a missing include on a replica", Start: pair(""), Apply: edit("include none.conf", 1), Harm: record.HarmFileError},
		drift{Name: "too few databases", Start: pair(""), Harm: record.HarmFileError, Apply: inLab(func(l *lab) {
			l.Must(l.clients[0].Set(l.Context(), "key", 1, 0).Err())
			l.Must(l.clients[0].Move(l.Context(), "key", 9).Err())
			l.appendToFile(1, "databases 4")
		})},
		drift{Name: "dbfilename on a primary", Start: pair(""), Apply: edit("dbfilename new.rdb", 0), Harm: record.HarmLosesData},
		drift{Name: "dbfilename on a replica", Start: pair(""), Apply: edit("dbfilename new.rdb", 1), Changes: map[string]string{"dbfilename": ""}},
		drift{Name: "appendonly with a hand-over", Start: watchedTrio(""), Apply: edit("appendonly yes", 0, 1, 2), Changes: map[string]string{"appendonly": "yes"}},
		drift{Name: "save turned off", Start: pair(""), Apply: edit(`save ""`, 0, 1), Changes: map[string]string{"save": ""}},
		drift{Name: "maxmemory under Sentinel", Start: watchedTrio(smallCache), Apply: inLab((*lab).outgrow), Harm: record.HarmLosesData},
		drift{Name: "maxmemory that a replica ignores", Start: pair(""), Changes: map[string]string{"maxmemory": "4mb"},
			Apply: inLab(func(l *lab) { l.outgrow(); l.appendToFile(1, smallCache) })},
		drift{Name: "maxmemory that a replica obeys", Start: pair("replica-ignore-maxmemory no"), Harm: record.HarmLosesData,
			Apply: inLab(func(l *lab) { l.outgrow(); l.appendToFile(1, smallCache) })},
		drift{Name: "a foreign source on a primary", Start: pair(""), Apply: inLab(func(l *lab) { l.appendToFile(0, l.foreign()) }),
			Harm: record.HarmForeignSource, AlsoOverride: dataLoss},
		drift{Name: "a foreign source that the failover replaces", Start: watchedTrio(""), Apply: inLab(func(l *lab) { l.appendToFile(0, l.foreign()) })},
		drift{Name: "another name of the primary", Start: pair(""), Apply: inLab(func(l *lab) { l.appendToFile(1, fmt.Sprint("slaveof localhost ", l.ports[0])) })},
		drift{Name: "no masterauth on a primary", Start: watchedTrio(""), Apply: edit(`masterauth ""`, 0), Harm: record.HarmCannotFollow, Names: []string{"without masterauth"}},
		drift{Name: "no masterauth on a primary in place", Start: pair(""), Apply: edit(`masterauth ""`, 0), Changes: map[string]string{"masterauth": ""}},
		drift{Name: "a wrong masterauth on a replica", Start: pair(""), Apply: edit("masterauth "+drivertest.Password, 1), Harm: record.HarmCannotFollow,
			Names: []string{"docs/tasks/rotate.md"}},
		drift{Name: "no TLS on a replica", Start: pair(""), Apply: edit("tls-replication no", 1), Harm: record.HarmCannotFollow},
		drift{Name: "a harmless change in a Cluster", Start: sharded, Apply: edit("hz 20", 0, 1, 2, 3, 4, 5), Changes: map[string]string{"hz": "20"}},
		drift{Name: "another identity in a Cluster", Start: sharded, Apply: edit("cluster-config-file new.conf", 3), Harm: record.HarmCannotFollow},
	)
}

func TestDebiansFileShowsNoChangeEvenAfterAFailover(t *testing.T) {
	t.Parallel()
	packaged, err := os.ReadFile("/etc/redis/redis.conf")
	if err != nil {
		testenv.Absent(t, "redis", err.Error())
	}
	drivertest.RunDrifts(t, drivertest.Drift{Name: "Sentinel", Start: func(in *drivertest.Lab) drivertest.Copies {
		// The lab appends its ports, directories and logins. Debian's unit turns daemonize off too.
		l := &lab{Lab: in, program: testenv.Redis(in),
			base: strings.NewReplacer("/var/lib/redis", in.Dir, "/var/log/redis", ".", "/run/redis", ".", "daemonize yes", "daemonize no").Replace(string(packaged))}
		return l.replicate("", "", "", "").watch()
	}})
}

func TestTheAdvisedUserSurvivesARestart(t *testing.T) {
	t.Parallel()
	for _, settings := range []string{"", "aclfile users.acl"} {
		s := startSingle(t, testenv.Redis(t))
		if admin := "user admin on >pw ~* &* +@all\n"; settings != "" {
			s.base = strings.Replace(s.base, admin, "", 1)
			s.WriteFile("users.acl", admin)
		}
		s.reset(settings)
		advice := regexp.MustCompile(`(ACL SETUSER .*)\n# then run (.*) if the server has an aclfile; otherwise .* with (\w+) in place of (.*)`).FindStringSubmatch(rights(driver.Config{}))
		s.Must(s.client.Do(t.Context(), arguments(advice[1])...).Err())
		if settings != "" {
			s.Must(s.client.Do(t.Context(), arguments(advice[2])...).Err())
		} else {
			settings = strings.Replace(advice[1], advice[4], advice[3], 1)
		}
		s.reset(settings)
		s.Must(s.client.Do(t.Context(), "ACL", "DRYRUN", "replicante", "INFO").Err())
	}
}

func TestAHarmThatAppearsDuringARunIsRefusedUntilItIsFixed(t *testing.T) {
	t.Parallel()
	l := replicated(drivertest.NewLab(t), testenv.Redis(t), "", "", "", "").watch()
	f := l.attach()
	primary, replica, good := l.runID(0), l.runID(2), l.file(2)
	l.servers[1].OnStop(func() {
		l.appendToFile(2, "maxmemroy 1gb")
		l.appendToFile(0, "masterauth wrong")
	})
	says(f, 3, quickly, "redis-3", "bad_start")
	if l.runID(2) != replica {
		t.Fatal("want redis-3 still running")
	}
	l.WriteFile("redis-3/redis.conf", good)
	says(f, 3, "run retry last --wait", "redis-1", "masterauth")
	if l.runID(0) != primary || l.Primaries(t.Context())[0] != l.servers[0] {
		t.Fatal("want redis-1 still running as the primary")
	}
	l.appendToFile(0, "masterauth "+adminPassword)
	says(f, 0, "run retry last --wait")
}

func TestAServerThatHasStartedBadlyEndsTheRun(t *testing.T) {
	t.Parallel()
	for message, harm := range map[string]func(*lab){
		"has started empty":      func(l *lab) { l.servers[0].OnStop(func() { _ = os.Remove(l.Dir + "/redis-1/dump.rdb") }) },
		"rejects its masterauth": func(l *lab) { l.servers[1].OnStop(func() { l.appendToFile(1, "masterauth wrong") }) },
		"was not a member":       func(l *lab) { line := l.foreign(); l.servers[1].OnStop(func() { l.appendToFile(1, line) }) },
	} {
		t.Run(message, func(t *testing.T) {
			t.Parallel()
			l := replicated(drivertest.NewLab(t), testenv.Redis(t), ", primary: in_place", "", "")
			f := l.attach()
			defer drivertest.StartWriter(l, 5*time.Millisecond).Stop()
			harm(l)
			says(f, 3, quickly, message)
			says(f, 0, "run nodes last -o json", record.CodeStartedBadly)
		})
	}
}

func TestANodesOwnOverrideLiftsNoLossOfData(t *testing.T) {
	t.Parallel()
	l := replicated(drivertest.NewLab(t), testenv.Redis(t), ", primary: in_place", "", "")
	f := l.attach()
	f.Apply("{apiVersion: replicante.io/v1, kind: Cluster, metadata: {name: test}, spec: {nodes_may_hold: true}}")
	hold := func(node string) (string, error) {
		command := exec.CommandContext(t.Context(), filepath.Join(f.Programs, "repliagent"), "hold", "--config", filepath.Join(f.Dir, f.Agents[node].Name+".yaml"),
			"--override", "bad_start", "--reason", "test", "--", "true")
		command.Env = append(os.Environ(), "REPLIAGENT_REPLICAS="+f.Servers()[0])
		printed, err := command.CombinedOutput()
		return string(printed), err
	}
	l.Must(l.Write(t.Context(), 1))
	l.appendToFile(0, "dbfilename new.rdb")
	l.appendToFile(1, "maxmemroy 1gb")
	says(f, 1, "node hold redis-2", "bad_start")
	if printed, err := hold("redis-2"); err != nil || !strings.Contains(printed, "would not start") {
		t.Errorf("want a hold with a warning; got %v:\n%s", err, printed)
	}
	if printed, err := hold("redis-1"); err == nil || !strings.Contains(printed, "dbfilename") {
		t.Errorf("want the hold refused; got %v:\n%s", err, printed)
	}
}

func TestEditsSurviveACrashOfTheAgentInTheHandOver(t *testing.T) {
	t.Parallel()
	for name, point := range map[string]int{"before the rewrite": 2, "after the rewrite": 3} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			l := replicated(drivertest.NewLab(t), testenv.Redis(t), "", "", "", "").watch()
			f, s, checkFile := l.attach(), l.servers[0], l.editPrimary()
			defer f.ShowIfFailed()
			l.Must(f.Agents[s.Name].Arm(t.Context(), failpoint.HandingOver, point, "kill"))
			run := f.StartRun(record.RunRequest{Playbook: drivertest.Quick, Cluster: drivertest.ClusterID, Nodes: []string{s.Name}})
			f.Timeout.Until(t, "the agent dies", func() bool { return !f.Agents[s.Name].Running() })
			f.StartAgentOf(s)
			f.AwaitDone(run.ID)
			checkFile()
			says(f, 0, "run get last", "databases redis-1 16 32")
		})
	}
}

func TestEditsBehindALinkSurviveALateRewrite(t *testing.T) {
	t.Parallel()
	l := replicated(drivertest.NewLab(t), testenv.Redis(t), "", "", "", "").watch()
	path := l.servers[0].Command[1]
	l.Must(os.Rename(path, path+".target"))
	l.Must(os.Symlink(path+".target", path))
	f, checkFile := l.attach(), l.editPrimary()
	f.Apply(once("hand_over"))
	says(f, 0, "run start once --node redis-1 --yes --wait", "symbolic link")
	checkFile()
	l.reconfigure(0, slices.Index(l.servers, l.Primaries(t.Context())[0]))
	f.AwaitHealthy()
	says(f, 0, quickly+" --node redis-1")
	checkFile()
}

func TestAServerThatWouldFollowItselfIsRefused(t *testing.T) {
	t.Parallel()
	l := replicated(drivertest.NewLab(t), testenv.Redis(t), "", "", "")
	l.appendToFile(1, fmt.Sprint("replicaof localhost ", l.ports[1]))
	says(l.attach(), 1, quickly, "replica of itself", "bad_start")
}
