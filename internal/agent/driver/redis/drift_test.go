//go:build integration

package redis

import (
	"context"
	"fmt"
	"os"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"testing"

	"github.com/replicante-io/playbooks/record"
	"github.com/replicante-io/playbooks/tests/drivertest"
	"github.com/replicante-io/playbooks/tests/testenv"
)

// WrittenOn returns the numbers on one server. In a Cluster, it adds the numbers on the primaries of the other shards.
func (l *lab) WrittenOn(ctx context.Context, s *drivertest.Server) (map[int]bool, error) {
	keys, err := l.client(s).Keys(ctx, "[0-9]*").Result()
	if l.slots != nil {
		history := func(s *drivertest.Server) string {
			return parseFields(l.client(s).Info(ctx, "replication").Val(), "\n", ":")["master_replid"]
		}
		others := 0
		for _, primary := range l.Primaries(ctx) {
			if history(primary) != history(s) && !strings.Contains(l.client(primary).ClusterInfo(ctx).Val(), "cluster_slots_assigned:0") {
				keys, others = append(keys, l.client(primary).Keys(ctx, "*").Val()...), others+1
			}
		}
		if others == 3 { // the server belongs to no shard
			keys = nil
		}
	}
	stored := map[int]bool{}
	for _, key := range keys {
		n, _ := strconv.Atoi(key)
		stored[n] = true
	}
	return stored, err
}

// pair starts a primary that restarts in place, and its replica.
func pair(settings string) func(*drivertest.Lab) drivertest.Copies {
	return func(l *drivertest.Lab) drivertest.Copies {
		return replicated(l, testenv.Redis(l), ", primary: in_place", settings, settings)
	}
}

// watchedTrio starts three servers under Sentinel.
func watchedTrio(settings string) func(*drivertest.Lab) drivertest.Copies {
	return func(l *drivertest.Lab) drivertest.Copies {
		return replicated(l, testenv.Redis(l), "", settings, settings, settings).watch()
	}
}

func inLab(change func(*lab)) func(*drivertest.Fleet, drivertest.Copies) {
	return func(_ *drivertest.Fleet, c drivertest.Copies) { change(c.(*lab)) }
}

// edit appends lines to the files of the servers with these indexes.
func edit(lines string, servers ...int) func(*drivertest.Fleet, drivertest.Copies) {
	return inLab(func(l *lab) {
		for _, i := range servers {
			l.appendToFile(i, lines)
		}
	})
}

// removeReplicaOf is the advice for a primary whose files would make it a replica.
var removeReplicaOf = drivertest.Advice{Pattern: `file makes it a replica.*? [Rr]emove replicaof from (/\S+\.conf)`,
	Follow: func(f *drivertest.Fleet, _ drivertest.Cluster, parts []string) {
		f.EditFile(parts[0], func(lines []string) []string {
			return slices.DeleteFunc(lines, func(line string) bool { return strings.HasPrefix(line, "replicaof ") })
		})
	}}

func (l *lab) set(name, value string) {
	for _, client := range l.clients {
		l.Must(client.ConfigSet(l.Context(), name, value).Err())
	}
}

func (l *lab) file(i int) string {
	text, err := os.ReadFile(l.servers[i].Command[1])
	l.Must(err)
	return string(text)
}

func (l *lab) ownerAndMode(i int) string {
	info, err := os.Stat(l.servers[i].Command[1])
	l.Must(err)
	return fmt.Sprint(info.Sys().(*syscall.Stat_t).Uid, info.Sys().(*syscall.Stat_t).Gid, info.Mode())
}

// editPrimary adds "databases 32" to the first server's file, and gives the file an unusual owner and mode. The returned function
// checks that a failover has added only replicaof.
func (l *lab) editPrimary() (check func()) {
	l.appendToFile(0, "databases 32")
	l.Own(l.servers[0].Command[1])
	l.Must(os.Chmod(l.servers[0].Command[1], 0o640))
	text, owner := l.file(0), l.ownerAndMode(0)
	return func() {
		l.Helper()
		added, kept := strings.CutPrefix(l.file(0), text)
		if !kept || !strings.HasPrefix(added, "replicaof ") || strings.Count(added, "\n") != 1 || l.ownerAndMode(0) != owner {
			l.Errorf("want the edited file with replicaof, and %s; got %s:\n%s", owner, l.ownerAndMode(0), l.file(0))
		}
	}
}

// drift_outside_test.go has more such runs.
func TestARestartDoesWhatItsPlanSays(t *testing.T) {
	t.Parallel()
	var checkFile func()
	drivertest.RunDrifts(t,
		drivertest.Drift{Name: "appendonly only at run time", Start: pair(`save ""`), Harm: record.HarmLosesData, Names: []string{`Write "appendonly yes" in`},
			Apply: func(f *drivertest.Fleet, c drivertest.Copies) {
				c.(*lab).set("appendonly", "yes")
				f.AwaitNode(f.Lab.Servers[0], "keeps its data", func(n record.Node) bool { return len(n.Upkeep.AllCaveats()) == 1 })
			}},
		drivertest.Drift{Name: "harmless changes", Start: pair(""), Names: []string{"hz redis-1, redis-2 20 10", "(hidden)"},
			Changes: map[string]string{"hz": "10", "maxmemory": "1gb", "syslog-ident": ""},
			Apply: inLab(func(l *lab) {
				l.set("hz", "20")
				l.appendToFile(0, "maxmemory 1024MB\nsyslog-ident '"+drivertest.Password+"'")
			})},
		drivertest.Drift{Name: "an edit under Sentinel", Start: watchedTrio(""), Changes: map[string]string{"databases": "32"},
			Apply: inLab(func(l *lab) { checkFile = l.editPrimary() }),
			Then:  func(*drivertest.Fleet, drivertest.Copies, record.Run) { checkFile() }},
	)
}
