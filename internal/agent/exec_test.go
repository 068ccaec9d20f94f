package agent_test

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"

	"github.com/replicante-io/playbooks/agent/wire"
	"github.com/replicante-io/playbooks/internal/agent"
	"github.com/replicante-io/playbooks/tests/wait"
)

func readOnly(script string) agent.Command {
	command := sh(script)
	command.ReadOnly = true
	return command
}

func (s *served) exec(ctx context.Context, name, timeout string) (wire.ExecAnswer, error) {
	return s.Exec(ctx, wire.Agent{URL: s.url}, wire.ExecRequest{Cluster: "c1", Node: "n1", Kind: wire.KindExternalPrefix + name, Timeout: timeout})
}

func TestAnExecRunsOnlyReadOnlyCommandsAndWaitsForNoAction(t *testing.T) {
	left := filepath.Join(t.TempDir(), "left")
	s := serve(t, agent.Config{Secrets: values(map[string]string{"admin": "hunter2"}), Actions: map[string]agent.Command{
		"long": sh("sleep 600"), "hangs": readOnly("sleep 600"), "floods": readOnly("yes"),
		"inspect": readOnly("echo $REPLICANTE_NODE_ID hunter2; echo oh >&2; sleep 600 & echo $! >" + left + "; exit 3"),
		"cut":     readOnly(fmt.Sprintf("printf %%%ds ''; echo hunter2", wire.MaxExecOutput-4)),
	}})
	s.post(wire.KindExternalPrefix+"long", "", nil)
	got, err := s.exec(t.Context(), "inspect", "20s")
	if err != nil || got.ExitCode == nil || *got.ExitCode != 3 || got.Stdout != "n1 ***\n" || got.Stderr != "oh\n" || got.Truncated {
		t.Errorf("inspect: %+v, %v", got, err)
	}
	wait.Until(t, "what the command has started is gone", func() bool { return !alive(pids(t, left)[0]) })
	if got, err := s.exec(t.Context(), "cut", "20s"); err != nil || strings.TrimSpace(got.Stdout) != "***" || !got.Truncated {
		t.Errorf("want a secret hidden where the output is cut; got %q, %v", strings.TrimSpace(got.Stdout), err)
	}
	if got, err := s.exec(t.Context(), "hangs", "50ms"); err != nil || got.Error == nil || got.Error.Code != wire.CodeTimeout {
		t.Errorf("hangs: %+v, %v", got, err)
	}
	if got, err := s.exec(t.Context(), "floods", "20s"); err != nil || !strings.Contains(fmt.Sprint(got.Error), "printed more") || len(got.Stdout) != wire.MaxExecOutput {
		t.Errorf("floods: %v, %d bytes, %v", got.Error, len(got.Stdout), err)
	}
	for _, test := range [][3]string{{"long", "1s", "read_only: true"}, {"none", "1s", "has no action"}, {"inspect", "1h", "at most 20s"}} {
		if _, err := s.exec(t.Context(), test[0], test[1]); !errors.Is(err, wire.ErrRejected) || !strings.Contains(err.Error(), test[2]) {
			t.Errorf("%s: want a rejection with %q; got %v", test[0], test[2], err)
		}
	}
}

func TestOnlyFourExecsRunAtOnceAndEndWithTheirCallers(t *testing.T) {
	started := filepath.Join(t.TempDir(), "started")
	s := serve(t, agent.Config{Actions: map[string]agent.Command{"hangs": readOnly("echo $$ >>" + started + "; exec sleep 600"), "inspect": readOnly("true")}})
	ctx, cancel := context.WithCancel(t.Context())
	var callers sync.WaitGroup
	for range 4 {
		callers.Go(func() { _, _ = s.exec(ctx, "hangs", "20s") })
	}
	wait.Until(t, "four commands run", func() bool {
		text, _ := os.ReadFile(started)
		return strings.Count(string(text), "\n") == 4
	})
	if _, err := s.exec(t.Context(), "inspect", "20s"); !strings.Contains(fmt.Sprint(err), "running already") {
		t.Errorf("want a fifth refused; got %v", err)
	}
	cancel()
	callers.Wait()
	wait.Until(t, "there is room again", func() bool {
		_, err := s.exec(t.Context(), "inspect", "20s")
		return err == nil
	})
}

func TestAnOlderAgentCannotExec(t *testing.T) {
	older := httptest.NewServer(http.NewServeMux())
	defer older.Close()
	s := serve(t, agent.Config{})
	s.url = older.URL
	if _, err := s.exec(t.Context(), "inspect", "1s"); !errors.Is(err, wire.ErrCannotExec) {
		t.Error(err)
	}
}
