//go:build outside

package redis

import (
	"os"
	"slices"
	"strings"
	"testing"

	"github.com/replicante-io/playbooks/internal/transport"
	"github.com/replicante-io/playbooks/record"
	"github.com/replicante-io/playbooks/tests/drivertest"
	"github.com/replicante-io/playbooks/tests/testenv"
)

func TestTheAgentFollowsTheCertificateOfRedis(t *testing.T) {
	t.Parallel()
	l := replicated(drivertest.NewLab(t), testenv.Redis(t), "", "")
	loads := 0
	l.JudgeCertificates(l.servers[0], func(files transport.TLSFiles) {
		loads++ // some versions reload only if a value changes
		l.Must(l.clients[0].Do(t.Context(), "CONFIG", "SET", "tls-cert-file", files.CertFile, "tls-key-file", files.KeyFile, "tls-session-cache-size", loads).Err())
	})
}

func TestAFatalIncludeIsReportedWithoutAPlan(t *testing.T) {
	t.Parallel()
	in := drivertest.NewLab(t)
	l := replicated(in, testenv.Redis(t), "", "save \"\"\ninclude "+in.Dir+"/conf.d/*.conf")
	f, s := l.Attach(), l.servers[0]
	defer f.ShowIfFailed()
	l.Must(l.Write(t.Context(), 1))
	f.AwaitNoHarm(s)
	for _, name := range []string{"first", "second"} {
		file := l.WriteFile("conf.d/"+name+".conf", "hz 10\nmaxmemroy 1gb\n")
		f.AwaitHarm(s, "line 2 of "+file)
		l.Must(os.Remove(file))
		f.AwaitNoHarm(s)
	}
	if log := s.Log(); strings.Contains(log, "Error accepting") {
		t.Errorf("want no trace of the certificate checks; got:\n%s", log)
	}
}

func TestFailoversOfACacheUnderSentinelShowNoHarm(t *testing.T) {
	t.Parallel()
	l := watchedTrio(`save ""`)(drivertest.NewLab(t)).(*lab)
	f := l.Attach()
	defer f.ShowIfFailed()
	f.AwaitHealthy()
	l.Must(l.Write(t.Context(), 1))
	harmlessUntil := func(what string, done func() bool) {
		(3 * f.Timeout).Until(t, what, func() bool {
			for _, n := range f.Nodes() {
				if next := n.Upkeep.NextStart; next != nil && len(next.Harms) > 0 {
					t.Fatalf("want no harm on %s; got %+v", n.NodeID, next)
				}
			}
			return done()
		})
	}
	id := f.StartRun(record.RunRequest{Playbook: drivertest.Quick, Cluster: drivertest.ClusterID}).ID
	harmlessUntil("the run is done", func() bool { return f.Run(id).State == record.RunDone })
	old := l.Primaries(t.Context())[0]
	harmlessUntil("Sentinel fails over", func() bool { return l.sentinels[0].Do(t.Context(), "SENTINEL", "FAILOVER", "orders").Err() == nil })
	harmlessUntil("the old primary follows", func() bool { return !slices.Contains(l.Primaries(t.Context()), old) })
	l.appendToFile(slices.Index(l.servers, old), "hz 11")
	harmlessUntil("its agent has predicted again", func() bool {
		next := f.Node(old).Upkeep.NextStart
		return next != nil && next.Changes == 1 && len(next.Harms) == 0
	})
}
