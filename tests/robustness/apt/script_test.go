//go:build integration

package apt

import (
	"fmt"
	"maps"
	"strings"
	"testing"

	"github.com/replicante-io/playbooks/record"
	"github.com/replicante-io/playbooks/tests/wait"
)

func TestAnInstallScriptThatFailsStopsThePatchAtItsNode(t *testing.T) {
	s := theSite(t)
	fixed := s.Shared() + "/tool-is-fixed"
	s.publishTool(t, "test -e "+fixed)
	before := s.states(t)

	printed := s.follow(t, record.RunFailed, "run start builtin.patch -c orders --yes -p first_settle=1s -p settle=1s")
	wantTexts(t, printed, "post-installation script subprocess returned error exit status 1", "run dpkg --configure -a")
	touched := s.touched(t, before)
	if len(touched) != 1 {
		t.Fatalf("want one node touched; got %+v, and before %+v", s.states(t), before)
	}
	broken := touched[0]
	doctor := func() string { return oneLine(run(t, s.core, "replictl doctor || true")) }
	wait.ForText(t, "node "+broken.Name+" has an unfinished installation", doctor)
	wantTexts(t, doctor(), "package tool is not configured")
	wantTexts(t, s.follow(t, record.RunFailed, "run retry last"), "an earlier installation is not finished")

	run(t, broken, "touch "+fixed+" && dpkg --configure -a")
	s.follow(t, record.RunDone, "run retry last")
	s.wantPatched(t)
	want := map[string]string{}
	for _, m := range s.nodes {
		want[m.Name] = fmt.Sprintf("[tool %d -> %d]", s.version-1, s.version)
	}
	want[broken.Name] = "[]" // the package was already configured by hand
	if got := s.changes(t, record.ActionPatch); !maps.Equal(got, want) {
		t.Errorf("want the changes %v; got %v", want, got)
	}
	wait.Until(t, "doctor finds no unfinished installation", func() bool { return !strings.Contains(doctor(), "unfinished") })
}
