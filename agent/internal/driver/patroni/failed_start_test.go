//go:build outside

package patroni

import (
	"strings"
	"testing"

	"github.com/replicante-io/playbooks/record"
	"github.com/replicante-io/playbooks/tests/drivertest"
	"github.com/replicante-io/playbooks/tests/wait"
)

func TestRepeatedFailedStartsEndTheStepAndARetryGoesOn(t *testing.T) {
	l := newLab(drivertest.NewLab(t), 3, "", "", "")
	f, replica := l.Attach(), l.members[1]
	defer f.ShowIfFailed()
	f.AwaitHealthy()
	ends := func(command string, texts ...string) {
		t.Helper()
		if out := f.Try("", nil, strings.Fields(command)...); out.Exit != 0 {
			t.Fatalf("want replictl %s to succeed; got %+v", command, out)
		}
		for _, text := range texts {
			wait.ForText(t, text, func() string { return strings.Join(strings.Fields(f.Try("", nil, "run", "get", "last").Stdout), " ") })
		}
	}
	l.members[0].configure(`{"postgresql": {"parameters": {"shared_preload_libraries": "no_such_library"}}}`)
	f.AwaitNode(replica.Server, "needs a restart", func(n record.Node) bool { return n.Attributes["pending_restart"] == true })
	ends("run start "+drivertest.Quick+" --yes --override bad_start --reason test --node "+replica.Name, "FAILED", "restart failed")
	ends("run retry last", "did not start", "exits each time it is started")
	l.members[0].configure(`{"postgresql": {"parameters": {"shared_preload_libraries": null}}}`)
	ends("run retry last", "1 DONE")
}
