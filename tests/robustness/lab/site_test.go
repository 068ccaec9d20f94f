//go:build lab

package lab

import (
	"context"
	"os"
	"strings"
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
	playbook, err := s.guide.file("yaml")
	if err != nil {
		t.Fatal(err)
	}
	if err := os.WriteFile(s.home()+"/restart.yaml", []byte(playbook), 0o600); err != nil {
		t.Fatal(err)
	}
	commands, err := s.commands(9, 1)
	if err != nil {
		t.Fatal(err)
	}
	for _, c := range commands {
		printed, err := s.Admin(t.Context(), c)
		if err != nil || strings.Contains(c, "--wait") && !strings.Contains(printed, "DONE") {
			t.Errorf("%s: %v\n%s", c, err, printed)
		}
		t.Log(printed)
	}
}
