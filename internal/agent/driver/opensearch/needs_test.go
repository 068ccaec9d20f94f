//go:build outside

package opensearch

import (
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/replicante-io/playbooks/tests/drivertest"
	"github.com/replicante-io/playbooks/tests/wait"
)

func TestWhatTheNextStartLacksIsNamed(t *testing.T) {
	t.Parallel()
	l := (&lab{Lab: drivertest.NewLab(t), version: two, secured: true}).start(both, dataOnly)
	s, dir := l.Servers[1], filepath.Join(l.Dir, "os-2/config")
	l.AwaitSound(s)
	l.WantNeeded(s, dir+"/pemkey", "pemkey_filepath")
	l.AwaitSound(s)
	l.Command("sed", "-i", "1i# a comment", dir+"/opensearch.yml")
	if printed := l.AwaitSound(s); !strings.Contains(printed, "opensearch.yml has changed since the server started") {
		t.Errorf("want the edited file named as not checked; got %s", printed)
	}
	l.Command("sed", "-i", "s|^network.host: .*|network.host: 192.0.2.77|", dir+"/opensearch.yml")
	l.WantDoomed(s, "lacks the address 192.0.2.77")
}

func TestANodeWithAnExpiredTransportCertificateDoesNotComeBack(t *testing.T) {
	t.Parallel()
	began := time.Now()
	l := (&lab{Lab: drivertest.NewLab(t), version: two, secured: true}).start(both, dataOnly)
	s, dir := l.Servers[1], filepath.Join(l.Dir, "os-2/config")
	ends := time.Now().Add(2 * time.Since(began)) // one node restarts faster than two start, however busy the machine is
	files := l.Issue(ends)
	l.Command("cp", files.CertFile, dir+"/short.crt")
	l.Command("install", "-m", "644", files.KeyFile, dir+"/short.key")
	l.Command("sed", "-i", `s/\(transport.pemcert_filepath:\).*/\1 short.crt/; s/\(transport.pemkey_filepath:\).*/\1 short.key/`, dir+"/opensearch.yml")
	l.Restart(s)
	l.do("GET", "/_cluster/health?wait_for_nodes=2", "")
	time.Sleep(time.Until(ends))
	wait.ForText(l, "certificate of its transport port expired", func() string {
		printed, _ := l.InspectServer(s)
		return printed
	})
	l.Restart(s)
	wait.Until(l, "the node fails for its certificate", func() bool {
		return strings.Contains(s.Log(), "CertificateExpiredException") || strings.Contains(s.Log(), "certificate_unknown")
	})
	l.do("GET", "/_cluster/health?wait_for_nodes=1", "")
}

func TestASettingThatOpenSearchRejectsIsNamed(t *testing.T) {
	t.Parallel()
	l := (&lab{Lab: drivertest.NewLab(t), version: two}).start(both, both, both)
	s, file := l.Servers[1], filepath.Join(l.Dir, "os-2/config/opensearch.yml")
	l.Command("sed", "-i", "$anode.attr.zones: a\\nthread_pool.write.queue_size: 500", file)
	l.Command("cp", "-p", file, file+".sound")
	for _, c := range [][2]string{
		{"s/^node.roles.*/node.roles: [cluster_manager]/", "the shards on its disk"},
		{"$adiscovery.type: single-node", "on a single node"},
		{"$anode.master: true", "beside node.roles"},
		{"$aindex.number_of_replicas: 1", "in the file of a node"},
		{"$a" + lowWatermark + ": 97%", "in that order"},
		{"$a" + watermarkPrefix + "flood_stage: 1gb", "all in bytes"},
		{"$abootstrap.memory_lok: false", "Write bootstrap.memory_lock"},
	} {
		l.AwaitSound(s)
		l.Command("sed", "-i", c[0], file)
		l.WantDoomed(s, c[1])
		l.Command("cp", file+".sound", file)
		l.Must(s.Start())
	}
	l.AwaitSound(s)
	l.Command("sed", "-i", "/^cluster.name/d; $acluster.name: other", file)
	if printed, code := l.InspectServer(s); code != 2 || !strings.Contains(printed, "would not rejoin") {
		t.Errorf("want a refusal of another cluster.name; got %d:\n%s", code, printed)
	}
}
