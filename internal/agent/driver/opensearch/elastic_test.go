//go:build outside

package opensearch

import (
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/replicante-io/playbooks/internal/agent/driver"
	"github.com/replicante-io/playbooks/internal/agent/machine"
	"github.com/replicante-io/playbooks/record"
	"github.com/replicante-io/playbooks/tests/drivertest"
	"github.com/replicante-io/playbooks/tests/testenv"
)

func TestElasticsearchIsRestartedWithoutALoss(t *testing.T) {
	t.Parallel()
	for _, version := range testenv.Versions(seven, eight, nine) {
		t.Run(version, func(t *testing.T) {
			t.Parallel()
			drivertest.Run(t, drivertest.Topology{Name: "Elasticsearch " + version, Elections: 1, FailsOver: true, Measured: version == seven,
				MoreFindings: drivertest.KillTwoVoters(0, record.FindingWritesDown),
				Start:        func(in *drivertest.Lab) drivertest.Cluster { return elastic(in, version).start(both, both, both) }})
		})
	}
}

func TestElasticsearchGoesFrom8To9TierByTier(t *testing.T) {
	t.Parallel()
	const hot = "data_hot, data_content"
	l := elastic(drivertest.NewLab(t), eight).start("cluster_manager, "+hot, hot, "data_warm", "data_cold")
	f := l.Attach()
	f.Timeout *= 2 // on busy processors, one start of version 9 can take three minutes
	defer f.ShowIfFailed()
	f.AwaitHealthy()
	stopped := make(chan string, len(l.Servers))
	for _, s := range l.Servers {
		s.Command = l.command(s.Name, nine)
		s.OnStop(func() { stopped <- s.Name })
	}
	writer := drivertest.StartWriter(l, 200*time.Millisecond)
	defer writer.Stop()
	run := restart(f, "-p", "batch=4")
	for _, s := range slices.Backward(l.Servers) { // each start gets the whole timeout
		f.AwaitNode(s, "runs version 9", func(n record.Node) bool { return n.StoreVersion == nine })
	}
	f.AwaitDone(run.ID)
	if order := []string{<-stopped, <-stopped, <-stopped, <-stopped}; !slices.Equal(order, []string{"os-4", "os-3", "os-2", "os-1"}) {
		t.Errorf("want cold, warm, hot, and then the master; got %v", order)
	}
	for _, s := range l.Servers {
		if n := f.Node(s); n.StoreVersion != nine || n.Upkeep.Product != "Elasticsearch 9.1" || strings.Contains(s.Log(), "[?local]") {
			t.Errorf("want %s on version 9, without a deprecated request; got %s", s.Name, n.Upkeep.Product)
		}
	}
	l.Must(l.Paused(t.Context()))
	l.wantAll(writer)
}

func TestWhatKeepsElasticsearchFromStartingIsNamed(t *testing.T) {
	t.Parallel()
	for _, version := range testenv.Versions(nine, eight) {
		t.Run(version, func(t *testing.T) {
			t.Parallel()
			l := elastic(drivertest.NewLab(t), version).start(both, dataOnly)
			s, file := l.Servers[1], filepath.Join(l.Dir, l.file("os-2"))
			l.Command("sed", "-i", "$anode.attr.zone: a\\nthread_pool.write.queue_size: 500\\nxpack.security.audit.enabled: false", file)
			l.Command("cp", "-p", file, file+".sound")
			for _, c := range [][2]string{
				{"s/^node.roles.*/node.roles: [master]/", "the shards on its disk"},
				{"$anode.master: true", "in this version"},
				{"$a" + watermarkPrefix + "flood_stage: 1gb", "all in bytes"},
				{"$abootstrap.memory_lok: false", "Write bootstrap.memory_lock"},
				{"s/transport.ssl.certificate:.*/transport.ssl.certificate: gone/", "xpack.security.transport.ssl.certificate"},
			} {
				l.AwaitSound(s)
				l.Command("sed", "-i", c[0], file)
				l.WantDoomed(s, c[1])
				l.Command("cp", file+".sound", file)
				l.Must(s.Start())
			}
			l.AwaitSound(s)
			l.Command("sed", "-i", "s/transport.ssl.enabled: true/transport.ssl.enabled: false/", file)
			if printed, code := l.InspectServer(s); code != 2 || !strings.Contains(printed, "would not rejoin") {
				t.Errorf("want a refusal of a transport without TLS; got %d:\n%s", code, printed)
			}
		})
	}
}

func TestTheLeastPrivilegesTellWhenElasticsearchWasBuilt(t *testing.T) {
	t.Parallel()
	l := elastic(drivertest.NewLab(t), eight).start(both, dataOnly)
	d, err := open(driver.Config{Login: driver.Login{Address: l.addresses[0], User: "replicante", Password: drivertest.Password}, TLS: l.ClientTLS()})
	l.Must(err)
	defer d.Close()
	const release = "elasticsearch-" + eight
	built := buildDate(machine.System(), "/usr/local/lib/datastores/"+release+"/lib/"+release+".jar")
	o, p, earlier := d.(*opensearch), &driver.Prediction{}, built.AddDate(0, -1, 0)
	if built.IsZero() || o.isBuiltAfter(t.Context(), p, built) || !o.isBuiltAfter(t.Context(), p, earlier) || p.NotChecked != "" {
		t.Errorf("want the server to be later than a build of the month before, but not than its own jar of %s", built)
	}
	l.Servers[0].Kill()
	if o.isBuiltAfter(t.Context(), p, earlier) || !strings.Contains(p.NotChecked, "/_xpack") {
		t.Errorf("want a failed query reported as not checked; got %q", p.NotChecked)
	}
}
