package agent_test

import (
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/replicante-io/playbooks/agent/wire"
	"github.com/replicante-io/playbooks/internal/agent"
)

const commandA = wire.KindExternalPrefix + "a"

func valueOf(text string) map[string]func() (string, error) {
	return map[string]func() (string, error){"s": func() (string, error) { return text, nil }}
}

func (s *served) reload(setup agent.Setup) {
	s.t.Helper()
	if err := s.agent.Reload(setup); err != nil {
		s.t.Fatal(err)
	}
}

func (s *served) digest(kind string) wire.Digest {
	s.t.Helper()
	info, err := s.DigestsInfo(s.t.Context(), wire.Agent{URL: s.url}, []string{kind})
	if err != nil {
		s.t.Fatal(err)
	}
	return info.Digests[kind]
}

func TestAnAcceptedActionKeepsItsCommandsAndHidesAllSecrets(t *testing.T) {
	gate := filepath.Join(t.TempDir(), "go")
	builtin := agent.Builtin{Commands: []string{"a"}, Run: func(ctx context.Context, call *agent.Call) error { return call.Command(ctx, "a") }}
	s := serve(t, agent.Config{Builtins: map[string]agent.Builtin{"x/builtin": builtin}, Secrets: valueOf("first"),
		Actions: map[string]agent.Command{"a": sh("until [ -e " + gate + " ]; do sleep 0.01; done; echo old first second")}})
	before := []wire.Digest{s.digest(commandA), s.digest(commandA), s.digest("x/builtin")}
	accepted := []string{s.post(commandA, "", nil), s.post(commandA, "", nil), s.post("x/builtin", "", nil)}
	if err := s.agent.Reload(agent.Setup{Actions: map[string]agent.Command{"a": {}}}); err == nil || s.digest(commandA) != before[0] {
		t.Errorf("want a wrong setup refused; got %v", err)
	}
	s.reload(agent.Setup{Actions: map[string]agent.Command{"a": sh("echo new")}, Secrets: valueOf("second")})
	later := s.post("x/builtin", "", nil)
	if err := os.WriteFile(gate, nil, 0o600); err != nil {
		t.Fatal(err)
	}
	for i, id := range accepted {
		if state := s.end(id); !strings.HasSuffix(state.StdoutTail, "old *** ***\n") || state.Digest != before[i] {
			t.Errorf("want the old command with the digest %v; got %+v", before[i], state)
		}
	}
	if state := s.end(later); !strings.HasSuffix(state.StdoutTail, "new\n") || state.Digest.Action == before[2].Action {
		t.Errorf("want the new command, with another digest; got %+v", state)
	}
}

func TestACommandThatWasSentAsHarmlessIsRejectedIfItNoLongerIs(t *testing.T) {
	s := serve(t, agent.Config{Actions: map[string]agent.Command{"a": {Command: []string{"true"}, Effect: "restart"}}})
	_, err := s.Post(t.Context(), wire.Agent{URL: s.url}, request("1", commandA, "", map[string]string{wire.MetaEffect: "none"}), 0)
	if !errors.Is(err, wire.ErrRejected) {
		t.Errorf("want it rejected; got %v", err)
	}
}

func TestAReloadAddsReplacesAndRemovesTheProbe(t *testing.T) {
	roles := make(chan string, 10)
	a := agent.New(agent.Config{NodeID: "n", ClusterID: "c", OnInfo: func(info agent.Info) { roles <- info.Role }})
	ctx, stop := context.WithCancel(t.Context())
	ended := make(chan error)
	go func() { ended <- a.Run(ctx) }()
	defer func() { stop(); <-ended }()
	<-roles
	for _, role := range []string{"PRIMARY", "SECONDARY", ""} {
		setup := agent.Setup{ProbeInterval: time.Hour}
		if role != "" {
			setup.Probe = func(context.Context) (agent.Info, error) {
				return agent.Info{Status: wire.StatusHealthy, Role: role}, nil
			}
		}
		if err := a.Reload(setup); err != nil {
			t.Fatal(err)
		}
		if got := <-roles; got != role {
			t.Errorf("want the role %q; got %q", role, got)
		}
	}
}

func TestADigestFollowsTheCodeAndNoSecret(t *testing.T) {
	dir := t.TempDir()
	write := func(name, text string) string {
		if err := os.WriteFile(filepath.Join(dir, name), []byte(text), 0o700); err != nil {
			t.Fatal(err)
		}
		return filepath.Join(dir, name)
	}
	s := serve(t, agent.Config{})
	digest := func(secret string, command ...string) wire.Digest {
		s.reload(agent.Setup{Actions: map[string]agent.Command{"a": {Command: command}}, Secrets: valueOf(secret)})
		return s.digest(commandA)
	}
	for _, text := range []string{"#!/bin/sh\necho 1", "#!/bin/sh\necho 2", "\x7fELF\x001", "\x7fELF\x002"} {
		script, want := write("script", text), fmt.Sprintf("%x", sha256.Sum256([]byte(text)))[:12]
		for _, command := range [][]string{{script}, {"sh", "-e", write("bare", text)}, {"sh", "-c", "cd / && " + script + " x"}} {
			if got := digest("none", command...).Program; got != want {
				t.Errorf("%q with %q: want the program %s; got %s", command, text, want, got)
			}
		}
	}
	if digest("none", "env", write("script", "#!1")) == digest("none", "env", write("script", "#!2")) {
		t.Error("want another digest for another script behind a wrapper")
	}
	with := func(password string) wire.Digest {
		return digest(password, write("script", "#!/bin/sh\nlogin "+password), "-a", password, "--file", write("password", "not declared "+password[1:]))
	}
	if one, other := with("hunter2"), with("swordfish"); one != other || one.Program == "" {
		t.Errorf("want the same digest for any password; got %v and %v", one, other)
	}
}
