//go:build lab

package lab

import (
	"context"
	"sync"
	"testing"
	"time"

	"github.com/replicante-io/playbooks/tests/testenv"
)

// installed is the installation that all tests use.
var installed struct {
	sync.Once
	site *Site
	err  error
}

func site(t *testing.T) *Site {
	t.Helper()
	installed.Do(func() {
		begin := time.Now()
		installed.site, installed.err = Install(context.Background(), Prepared(testenv.MachineRoot(t, "../../../tools/machine", "lab"), testenv.Mongod(t)))
		t.Logf("installed after %s", time.Since(begin).Round(time.Second))
	})
	if installed.err != nil {
		t.Fatal(installed.err)
	}
	return installed.site
}

func TestTheGuideInstallsAControlPlaneThatRestartsDatastores(t *testing.T) {
	s := site(t)
	if err := s.follow(t.Context(), s.guide.run...); err != nil { // replictl succeeds only if the run ends DONE
		t.Fatal(err)
	}
}
