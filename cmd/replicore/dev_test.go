package main

import (
	"errors"
	"fmt"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"github.com/replicante-io/playbooks/api/client"
	"github.com/replicante-io/playbooks/cmd/internal/contexts"
	"github.com/replicante-io/playbooks/cmd/internal/dev"
	"github.com/replicante-io/playbooks/tests/testenv"
	"github.com/replicante-io/playbooks/tests/wait"
)

// The test checks the dev context after a crash, a restart on another port, and a clean stop. Clients without the context must be
// refused, and the user's own contexts must not change.
func TestReplictlFindsDevByItsContext(t *testing.T) {
	file, data := filepath.Join(t.TempDir(), "contexts.yaml"), t.TempDir()
	t.Setenv("RCTL_CONFIG", file)
	others := "# mine\ncurrent: prod\ncontexts:\n    prod: {server: https://prod}\n"
	if err := os.WriteFile(file, []byte(others), 0o600); err != nil {
		t.Fatal(err)
	}
	first := fmt.Sprintf("https://127.0.0.1:%d", testenv.FreePort(t))
	process := startDev(t, first, data)
	before := contextFor(t, file, first)
	if before.Cluster != dev.Cluster {
		t.Errorf("the context has the cluster %q", before.Cluster)
	}
	plane := connect(t, before)
	if _, err := plane.Leader(t.Context()); err != nil {
		t.Error(err)
	}
	if info, err := os.Stat(file + "." + contexts.Dev); err != nil || info.Mode().Perm() != 0o600 {
		t.Errorf("others can read the token: %v, %v", info, err)
	}

	stranger, refused := before, new(client.Error)
	stranger.Token = ""
	if _, err := connect(t, stranger).Leader(t.Context()); !errors.As(err, &refused) || refused.Status != http.StatusUnauthorized {
		t.Errorf("somebody without a token: %v", err)
	}
	stranger.Server = strings.Replace(first, "https://", "http://", 1)
	if _, err := connect(t, stranger).Leader(t.Context()); err == nil || !strings.Contains(err.Error(), "write its address as "+first) {
		t.Errorf("without TLS: %v", err)
	}

	_ = process.Process.Kill()
	_ = process.Wait()
	second := fmt.Sprintf("https://127.0.0.2:%d", testenv.FreePort(t))
	process = startDev(t, second, data)
	after := contextFor(t, file, second)
	if _, err := connect(t, after).Leader(t.Context()); err != nil {
		t.Error(err)
	}
	if access, err := dev.AccessTo(data, second); err != nil || access.Token != after.Token || before.Token != after.Token {
		t.Errorf("after a crash the token is another one: %v", err)
	}
	if err := errors.Join(process.Process.Signal(syscall.SIGTERM), process.Wait()); err != nil {
		t.Error(err)
	}
	if all, err := contexts.ReadAll(file); err != nil || len(all.Contexts) != 1 {
		t.Errorf("after its end there is %+v, %v", all, err)
	}
	if text, err := os.ReadFile(file); err != nil || string(text) != others {
		t.Errorf("the contexts of the user are now %q, %v", text, err)
	}
}

func startDev(t *testing.T, url, data string) *exec.Cmd {
	t.Helper()
	command := exec.Command(os.Args[0], "dev", "--agents", "1", "--data", data, "--listen", strings.TrimPrefix(url, "https://"))
	command.Env, command.Stderr = append(os.Environ(), asProgram+"=1"), t.Output()
	if err := command.Start(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		_ = command.Process.Kill()
		_ = command.Wait()
	})
	return command
}

// contextFor waits until replictl finds the control plane at url.
func contextFor(t *testing.T, file, url string) (context contexts.Context) {
	t.Helper()
	wait.For(t, "a context for "+url, func() error {
		kept, err := contexts.ReadAll(file)
		if context = kept.Contexts[contexts.Dev]; err == nil && (context.Server != url || context.Token == "") {
			err = fmt.Errorf("there are only %+v", kept)
		}
		return err
	})
	return context
}

func connect(t *testing.T, context contexts.Context) *client.Client {
	t.Helper()
	plane, err := dev.Access{URL: context.Server, CAFile: context.CAFile, Token: context.Token}.Client()
	if err != nil {
		t.Fatal(err)
	}
	return plane
}

func TestDevThatCannotTellReplictlWhereItIsEnds(t *testing.T) {
	t.Setenv("RCTL_CONFIG", "")
	t.Setenv("XDG_CONFIG_HOME", "")
	t.Setenv("HOME", "")
	if _, err, _ := run(t, "dev", "--agents", "0", "--listen", "127.0.0.1:0"); err == nil || !strings.Contains(err.Error(), "set its path in RCTL_CONFIG") {
		t.Errorf("got %v", err)
	}
}

func TestTheFirstCommandsThatDevPrintsNeedNoOthersBefore(t *testing.T) {
	var out strings.Builder
	printReady(&out, dev.Config{Agents: 3}, "https://127.0.0.1:1", "https://127.0.0.1:1/#code=x", "replictl")
	for _, command := range []string{"replictl plan rolling-restart ", "replictl run start rolling-restart --wait\n"} {
		if !strings.Contains(out.String(), "  "+command) {
			t.Errorf("it does not print %q:\n%s", command, out.String())
		}
	}
}
