//go:build outside

package patroni

import (
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/replicante-io/playbooks/record"
	"github.com/replicante-io/playbooks/tests/drivertest"
)

func TestPatroniIsRestartedWithoutALoss(t *testing.T) {
	t.Parallel()
	for _, topology := range []struct {
		major          int
		mode, settings string
		only           []string
	}{
		{3, "synchronous", ", synchronous_mode: true, synchronous_mode_strict: true", drivertest.Basics("primary killed", "switchover", "findings")},
		{4, "quorum", ", synchronous_mode: quorum", drivertest.Basics("switchover")},
		{4, "asynchronous", "", nil},
	} {
		t.Run(topology.mode, func(t *testing.T) {
			t.Parallel()
			drivertest.Run(t, drivertest.Topology{Name: fmt.Sprintf("Patroni %d %s", topology.major, topology.mode),
				Elections: 1, FailsOver: true, HandOverPoints: 2, HandOverRestarts: true, Only: topology.only, Measured: true, MoreFindings: barReplicas,
				Start: func(in *drivertest.Lab) drivertest.Cluster {
					return newLab(in, topology.major, topology.settings, "", "", "")
				}})
		})
	}
}

// barReplicas tags all replicas with nofailover.
func barReplicas(f *drivertest.Fleet, c drivertest.Cluster) {
	const untagged, tagged = "tags: {}", "tags: {nofailover: true}"
	leader := f.AwaitPrimaries(c)[0]
	retag := func(from, to string) (names []string) {
		for _, n := range c.(*lab).members {
			if n.Server == leader {
				continue
			}
			file := filepath.Join(filepath.Dir(n.data), "patroni.yml")
			text, err := os.ReadFile(file)
			f.Must(err)
			f.Must(os.WriteFile(file, []byte(strings.Replace(string(text), from, to, 1)), 0o644))
			n.command(http.MethodPost, "/reload", "")
			names = append(names, n.Name)
		}
		return names
	}
	f.JudgeCauses(drivertest.Cause{Code: record.FindingNoFailover, Names: retag(untagged, tagged)})
	retag(tagged, untagged)
}
