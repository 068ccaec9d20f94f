//go:build outside

package redis

import (
	"slices"
	"strings"
	"testing"

	"github.com/replicante-io/playbooks/record"
	"github.com/replicante-io/playbooks/tests/drivertest"
	"github.com/replicante-io/playbooks/tests/testenv"
	"github.com/replicante-io/playbooks/tests/walkthrough"
)

func TestAPlayThatChangesASettingRestartsEachNodeOnce(t *testing.T) {
	t.Parallel()
	l := drivertest.NewLab(t)
	// Without an io-threads line above the include, CONFIG REWRITE would append such a line, which would override local.conf.
	include := func(name string) string {
		return "save \"\"\nio-threads 1\ninclude " + l.WriteFile(name+"/local.conf", "")
	}
	servers := replicated(l, testenv.Redis(t), "", include("redis-1"), include("redis-2"), include("redis-3")).watch()
	for _, s := range servers.servers {
		s.Datastore += ", watch_files: [" + l.Dir + "/" + s.Name + "/local.conf]"
	}
	p := playsOn(t, servers)
	defer p.ShowIfFailed()
	p.env = append(p.env, "RCTL_SERVER="+strings.Join(p.Servers(), ","), "RCTL_CONFIG="+l.Dir+"/none")
	blocks, err := walkthrough.Blocks("reference/watched-files.md")
	l.Must(err)
	play := strings.Replace(blocks[len(blocks)-1].Text, "/etc/redis/local.conf", `"`+l.Dir+`/{{ inventory_hostname }}/local.conf"`, 1)
	args := []string{"-e", "replicante_restart_cluster=" + drivertest.ClusterID, "-e", "replicante_restart_playbook=" + drivertest.Quick}
	runs := func() (all []record.Run) {
		p.Read(&all, "run", "list")
		return all
	}
	restarted := func() (nodes []string) {
		var actions []record.Action
		for _, n := range p.RunNodes(runs()[0].ID) {
			for _, a := range n.Actions {
				if a.Kind == record.ActionRestart {
					at, _ := slices.BinarySearchFunc(actions, a, func(a, b record.Action) int { return a.StartTS.Compare(b.StartTS) })
					actions, nodes = slices.Insert(actions, at, a), slices.Insert(nodes, at, n.Node)
				}
			}
		}
		return nodes
	}

	// The first play finds no record of the files. The later one follows a failover, which has rewritten the main files.
	for i, threads := range []string{"2", "3"} {
		primary := servers.Primaries(t.Context())[0].Name
		p.start("change.yml", strings.Replace(play, "io-threads 2", "io-threads "+threads, 1), args...)(0, "DONE")
		if order := restarted(); len(runs()) != i+1 || len(order) != 3 || order[2] != primary {
			t.Fatalf("want one run that restarts three nodes, %s last; got %d runs and %q", primary, len(runs()), order)
		}
		for _, client := range servers.clients {
			if got := client.ConfigGet(t.Context(), "io-threads").Val()["io-threads"]; got != threads {
				t.Errorf("want io-threads %s on %s; got %q", threads, client, got)
			}
		}
	}

	p.start("same.yml", strings.Replace(play, "io-threads 2", "io-threads 3", 1), args...)(0, "changed=0")
	l.Must(servers.clients[0].ConfigSet(t.Context(), "timeout", "1000").Err())
	p.StartAgentOf(servers.servers[0])
	p.AwaitHealthy()
	p.Do("run", "start", drivertest.Quick, "-p", "only_needed=true", "--yes", "--wait")
	if order := restarted(); len(runs()) != 3 || len(order) > 0 {
		t.Fatalf("want no restart without a change of a file; got %d runs and %q", len(runs()), order)
	}

	p.start("typo.yml", strings.Replace(play, "io-threads", "io-thraeds", 1), args...)(2, "bad_start", "local.conf")
}

func TestAPlayNamesAPrimaryThatItsRunHasSkippedAndGoesOn(t *testing.T) {
	t.Parallel()
	l := drivertest.NewLab(t)
	include := func(name string) string { return "include " + l.WriteFile(name+"/local.conf", "") }
	servers := replicated(l, testenv.Redis(t), "", include("redis-1"), include("redis-2"), include("redis-3"))
	for _, s := range servers.servers {
		s.Datastore += ", watch_files: [" + l.Dir + "/" + s.Name + "/local.conf]"
	}
	p := playsOn(t, servers)
	defer p.ShowIfFailed()
	p.env = append(p.env, "RCTL_SERVER="+strings.Join(p.Servers(), ","), "RCTL_CONFIG="+l.Dir+"/none")
	blocks, err := walkthrough.Blocks("reference/watched-files.md")
	l.Must(err)
	play := strings.Replace(blocks[len(blocks)-1].Text, "/etc/redis/local.conf", `"`+l.Dir+`/{{ inventory_hostname }}/local.conf"`, 1)
	p.start("change.yml", play, "-e", "replicante_restart_cluster="+drivertest.ClusterID, "-e", "replicante_restart_playbook="+drivertest.Quick)(
		0, "has skipped a node that needs a restart", "redis-1 (cannot hand over)")
}
