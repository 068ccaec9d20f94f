//go:build integration

package redis

import (
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"testing"

	"github.com/replicante-io/playbooks/tests/drivertest"
	"github.com/replicante-io/playbooks/tests/testenv"
)

func TestARestartCallsTheHooksInTheOrderOfTheManual(t *testing.T) {
	t.Parallel()
	l := replicated(drivertest.NewLab(t), testenv.Redis(t), "", "", "")
	s, called := l.servers[0], filepath.Join(l.Dir, "called")
	hook := func(name, command string) string {
		return fmt.Sprintf(", %s: {command: [sh, -c, 'echo %[1]s >>%s; %s']}", name, called, command)
	}
	s.Datastore += ", before_stop: before_stop, after_start: after_start"
	s.Replace = ", hand_over: hand_over"
	s.Actions = hook("before_stop", "") + hook("after_start", "") + hook("hand_over",
		fmt.Sprintf("redis-cli --tls --cacert %s --cert %s --key %s -p %d -a %s FAILOVER", l.TLS.CAFile, l.TLS.CertFile, l.TLS.KeyFile, l.ports[0], adminPassword))
	s.OnStop(func() {
		before, _ := os.ReadFile(called)
		_ = os.WriteFile(called, append(before, "restart\n"...), 0o644)
	})
	says(l.attach(), 0, quickly+" --node redis-1")

	page, err := os.ReadFile("../../../../docs/reference/own-commands.md")
	l.Must(err)
	want := ""
	for _, row := range regexp.MustCompile("(?m)^\\| \\d \\| `(?:replace\\.)?(\\w+)`").FindAllSubmatch(page, -1) {
		want += string(row[1]) + "\n"
	}
	if got, err := os.ReadFile(called); err != nil || string(got) != want {
		t.Errorf("want the calls:\n%sgot:\n%s%v", want, got, err)
	}
}
