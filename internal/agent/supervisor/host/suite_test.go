package host

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/replicante-io/playbooks/internal/agent/machine"
	"github.com/replicante-io/playbooks/internal/agent/supervisor"
	"github.com/replicante-io/playbooks/internal/config"
	"github.com/replicante-io/playbooks/tests/wait"
)

// machineKind is set on the booted machines of tests/robustness/containers, and says which supervisor to test there. Elsewhere the suite
// tests only a user's command, and so touches no unit and no engine.
const machineKind = "SUPERVISOR_KIND"

// subject is a server under one supervisor. The server prints "ready", and waits. It exits with 3 if the file "fail" exists.
type subject struct {
	file    config.Datastore
	prepare string // a script that starts the server
	restart string // the user's command, or ""
}

func subjectOf(kind, dir string) subject {
	const image = "registry.test:5000/redis:7.2.8"
	run := fmt.Sprintf("run --name suite --entrypoint sh -v %s:%[1]s %s %[1]s/server", dir, image)
	unit := func(command string) string {
		return fmt.Sprintf("printf '[Service]\\nExecStart=%s\\n' >/etc/systemd/system/suite.service; systemctl daemon-reload; systemctl start suite", command)
	}
	switch kind {
	case "unit":
		return subject{file: config.Datastore{Unit: "suite.service"}, prepare: unit("/bin/sh " + dir + "/server")}
	case "docker", "podman":
		return subject{file: config.Datastore{Container: &config.Container{Name: "suite", Engine: kind}}, prepare: kind + " " + strings.Replace(run, "run", "run -d", 1)}
	case "docker under a unit":
		return subject{file: config.Datastore{Unit: "suite.service", Container: &config.Container{Name: "suite", Engine: "docker"}},
			prepare: "docker pull -q " + image + "; " + unit("/usr/bin/docker "+strings.Replace(run, "run", "run --rm", 1)+`\nExecStartPre=-/bin/sh -c "docker rm -f suite; while docker container inspect suite; do sleep 0.1; done"`)}
	}
	start := fmt.Sprintf("sh %s/server >/dev/null 2>&1 & echo $! >%[1]s/pid", dir)
	return subject{file: config.Datastore{Replace: config.Replace{Restart: "restart"}}, prepare: start, restart: "kill $(cat " + dir + "/pid); " + start}
}

// action runs the user's command.
type action struct{ restart string }

func (action) Say(string, ...any) {}

func (a action) Command(ctx context.Context, _ string) error {
	command := exec.CommandContext(ctx, "sh")
	command.Stdin = strings.NewReader(a.restart)
	return command.Run()
}

// serverIn returns the process of the server, or 0.
func serverIn(dir string) int {
	for _, pid := range machine.Named("sh") {
		if args, _ := machine.CommandLine(pid); len(args) == 2 && args[1] == dir+"/server" {
			return pid
		}
	}
	return 0
}

func TestEachSupervisorKeepsTheContract(t *testing.T) {
	ctx, dir := t.Context(), t.TempDir()
	sub := subjectOf(os.Getenv(machineKind), dir)
	script := fmt.Sprintf("[ ! -e %s/fail ] || exit 3\ntrap 'kill $!; exit 0' TERM\necho ready\nsleep 600 &\nwait\n", dir)
	if err := errors.Join(os.WriteFile(filepath.Join(dir, "server"), []byte(script), 0o644), action{sub.prepare}.Command(ctx, "")); err != nil {
		t.Fatal(err)
	}
	on := New(&sub.file, nil, nil)
	defer on.Close()
	s, pid, supervised := on.Named, 0, sub.file.Supervised()
	order := supervisor.Order{Action: action{sub.restart}}
	awaitNew := func() {
		t.Helper()
		old := pid
		wait.For(t, "a new process", func() error {
			pid = serverIn(dir)
			if pid == 0 || pid == old || !machine.Catches(pid, syscall.SIGTERM) {
				return errors.New("there is none")
			}
			return nil
		})
	}
	awaitState := func(what string, holds func(supervisor.State) bool) (state supervisor.State) {
		t.Helper()
		wait.For(t, what, func() (err error) {
			if state, err = s.State(ctx); err == nil && supervised && !holds(state) {
				err = fmt.Errorf("%+v", state)
			}
			return err
		})
		return state
	}
	runs := func(state supervisor.State) bool { return state.Phase == supervisor.Running && state.RunID != "" }
	awaitNew()
	defer func() { _ = syscall.Kill(pid, syscall.SIGTERM) }()

	if err := s.Check(ctx, pid); err != nil || !s.Traits().Restarts {
		t.Fatalf("want %s to accept its server; got %v", s, err)
	}
	if again := on.Open(s.Ref()); again.Ref() != s.Ref() || (s.Check(ctx, os.Getpid()) != nil) != supervised {
		t.Errorf("want %s found by its Ref, and to refuse another process; got %s", s, again)
	}
	if found, err := on.Of(ctx, pid); supervised && (found == nil || found.Ref() != s.Ref()) {
		t.Errorf("want %s found by its process; got %v, %v", s, found, err)
	}
	if d, err := s.Definition(ctx, pid); err != nil || (d != nil) != supervised {
		t.Errorf("want a definition: %t; got %+v, %v", supervised, d, err)
	}
	if d, err := s.Definition(ctx, os.Getpid()); d != nil || err != nil {
		t.Errorf("want no definition of another process; got %+v, %v", d, err)
	}
	if f, err := s.StaysDown(ctx); supervised && (f == nil || f.Advice == "") || !supervised && !errors.Is(err, errors.ErrUnsupported) {
		t.Errorf("want that nothing starts the server at boot, or no answer; got %+v, %v", f, err)
	}

	before, began := awaitState("a running server", runs), time.Now()
	if err := s.Restart(ctx, order); err != nil {
		t.Fatal(err)
	}
	awaitNew()
	awaitState("another run", func(state supervisor.State) bool { return runs(state) && state.RunID != before.RunID })
	wait.For(t, "one start in the log", func() error {
		s.SyncLog(ctx)
		log, err := s.Log(ctx, began)
		at := slices.Index(log.Lines, "ready")
		if !supervised && errors.Is(err, errors.ErrUnsupported) {
			return nil
		} else if at < 0 || slices.Contains(log.Lines[at+1:], "ready") {
			return fmt.Errorf("%q, %w", log.Lines, err)
		}
		command, first := log.From(at)
		if printed, _ := exec.Command("sh", "-c", fmt.Sprintf("%s | sed -n %dp", command, at-first+1)).Output(); string(printed) != "ready\n" {
			return fmt.Errorf("%s prints %q", command, printed)
		}
		return nil
	})

	if err := s.Stop(ctx, order); s.Traits().Stops == errors.Is(err, errors.ErrUnsupported) {
		t.Errorf("want Stop to work as the traits say; got %v", err)
	} else if err == nil {
		awaitState("an orderly end", func(state supervisor.State) bool { return state.Stopped() && !state.Killed })
		if err := errors.Join(s.Stop(ctx, order), s.Start(ctx), s.Start(ctx)); err != nil {
			t.Errorf("want Stop and Start to be repeatable; got %v", err)
		}
		awaitNew()
	}

	if err := os.WriteFile(filepath.Join(dir, "fail"), nil, 0o644); err != nil {
		t.Fatal(err)
	}
	if err := s.Restart(ctx, order); err != nil && !errors.As(err, new(*supervisor.NotStartedError)) {
		t.Errorf("want a failed start to be no other error; got %v", err)
	}
	awaitState("a failed start", func(state supervisor.State) bool {
		return state.Phase == supervisor.Failed && state.End == "exited with status 3"
	})
}
