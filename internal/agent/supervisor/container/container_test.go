package container

import (
	"context"
	"errors"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/moby/moby/client"

	"github.com/replicante-io/playbooks/internal/agent/machine"
	"github.com/replicante-io/playbooks/internal/agent/supervisor"
	"github.com/replicante-io/playbooks/internal/config"
)

// answering returns the supervisor of the container db in an engine that gives one answer to every call.
func answering(t *testing.T, status int, body string) *Supervisor {
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		w.Header().Set("Content-Type", "application/json")
		if !strings.HasSuffix(r.URL.Path, "/_ping") {
			w.WriteHeader(status)
			_, _ = w.Write([]byte(body))
		}
	}))
	t.Cleanup(server.Close)
	if status == 0 {
		server.Close()
	}
	e := &Engine{name: machine.Podman}
	e.api, _ = client.New(client.WithHost("tcp://" + server.Listener.Addr().(*net.TCPAddr).String()))
	t.Cleanup(e.Close)
	return &Supervisor{Engine: e, File: config.Container{Name: "db", Engine: machine.Podman}}
}

func described(name, state, settings string) string {
	return `{"Id": "db0123", "Name": "/` + name + `", "State": {` + state + `}, "Config": {` + settings + `}, "HostConfig": {}, "NetworkSettings": {}}`
}

type quiet struct{}

func (quiet) Say(string, ...any)                    {}
func (quiet) Command(context.Context, string) error { return nil }

func TestAnEngineThatDoesNotAnswerProvesNothing(t *testing.T) {
	for name, s := range map[string]*Supervisor{"down": answering(t, 0, ""), "failing": answering(t, 500, `{"message": "no"}`), "incomplete": answering(t, 200, `{"Name": "/db"}`)} {
		ctx, order := t.Context(), supervisor.Order{Action: quiet{}}
		for call, err := range map[string]error{"Check": s.Check(ctx, 0), "State": errorOf(s.State(ctx)), "Limits": errorOf(s.Limits(ctx)), "Stop": s.Stop(ctx, order),
			"Start": s.Start(ctx), "StaysDown": errorOf(s.StaysDown(ctx)), "Log": errorOf(s.Log(ctx, time.Time{})), "Describe": errorOf(s.Describe(ctx))} {
			if err == nil || errors.As(err, new(*supervisor.NotStartedError)) {
				t.Errorf("%s: want %s to fail without a verdict; got %v", name, call, err)
			}
		}
		if _, _, err := NewNetwork(s).Lookup(ctx, "db"); err == nil || errors.Is(err, errStopped) {
			t.Errorf("%s: want the container's name to lead nowhere, and the server not to count as down; got %v", name, err)
		}
	}
}

func errorOf[T any](_ T, err error) error { return err }

func TestEachStateOfAContainerHasItsPhase(t *testing.T) {
	for body, want := range map[string]supervisor.State{
		described("db", `"Status": "running"`, ""):                                    {Phase: supervisor.Running},
		described("db", `"Status": "restarting", "ExitCode": 1`, ""):                  {Phase: supervisor.AwaitsRestart},
		described("db", `"Status": "exited"`, ""):                                     {Phase: supervisor.Idle},
		described("db", `"Status": "created", "Error": "no mount"`, ""):               {Phase: supervisor.Failed},
		described("db", `"Status": "exited", "ExitCode": 137`, ""):                    {Phase: supervisor.Failed, Killed: true},
		described("db", `"Status": "exited", "ExitCode": 1, "OOMKilled": true`, ""):   {Phase: supervisor.Failed, Killed: true},
		described("db", `"Status": "paused"`, ""):                                     {Phase: supervisor.Unknown},
		described("another whose ID begins with the name", `"Status": "running"`, ""): {Phase: supervisor.Absent},
	} {
		if got, err := answering(t, 200, body).State(t.Context()); got.Phase != want.Phase || got.Killed != want.Killed || err != nil {
			t.Errorf("%s: want %+v; got %+v, %v", body, want, got, err)
		}
	}
}

func TestAUsersCommandSaysWhetherTheContainerStaysAndHowLongItMayStop(t *testing.T) {
	const unknown = 0
	for command, want := range map[string]struct {
		keeps bool
		limit time.Duration
	}{
		"docker restart db":                                     {true, 30 * time.Second},
		"/usr/bin/podman restart -t 600 db":                     {true, 10 * time.Minute},
		"docker stop --time=-1 db && docker start db":           {true, unknown},
		"cd /srv && docker compose -f a.yaml restart -t90 db":   {true, 90 * time.Second},
		"docker-compose up -d --force-recreate --timeout 60 db": {false, time.Minute},
		"docker stop db; docker rm db; /srv/create":             {false, 30 * time.Second},
		"/srv/restart-db":                                       {false, unknown},
		"if (":                                                  {false, unknown},
	} {
		s := answering(t, 200, described("db", "", `"StopTimeout": 30`))
		s.Command = []string{"systemd-run", "--wait", "/bin/sh", "-c", command}
		if limits, err := s.Limits(t.Context()); keepsContainer(s.Command) != want.keeps || limits.Stop.After != want.limit || err != nil {
			t.Errorf("%s: want %+v; got %t, %+v, %v", command, want, keepsContainer(s.Command), limits, err)
		}
	}
}

func TestTheServersArgumentsAreFoundBehindAnEntrypointOrAShell(t *testing.T) {
	for want, command := range map[string][]string{
		"redis-server|--save|":                 {"redis-server", "--save", ""},
		"redis-server|--appendonly|yes":        {"--appendonly", "yes"},
		"redis-server|/etc/a.conf":             {"/etc/a.conf"},
		"/bin/redis-server|--requirepass|a b":  {"sh", "-ec", `cp a b; exec /bin/redis-server --requirepass "$PW"`},
		"redis-server|--replicaof|primary|637": {"/bin/bash", "-c", "redis-server --replicaof ${TO:-primary} 637"},
		"":                                     {"sh", "-c", `redis-server --requirepass "$(cat /run/secrets/pw)"`},
	} {
		if got := serverArguments([]string{"docker-entrypoint.sh"}, command, map[string]string{"PW": "a b"}, "redis-server"); strings.Join(got, "|") != want {
			t.Errorf("%q: want %s; got %q", command, want, got)
		}
	}
}

func FuzzCommandLine(f *testing.F) {
	f.Add("docker run --name a -t $X {1..3} redis")
	f.Fuzz(func(t *testing.T, script string) {
		for _, o := range ordersIn([]string{"sh", "-c", script}) {
			if !slices.Contains(verbs, o.verb) {
				t.Errorf("want a known verb; got %+v", o)
			}
			imageIn(o, "redis")
		}
	})
}

func TestAFileThatOthersCanChangeIsNotTrusted(t *testing.T) {
	if os.Geteuid() != 0 {
		if dir := t.TempDir(); otherWriter(dir+"/compose.yaml", dir+"/socket") == "" {
			t.Error("want the owner named, who may not use the engine")
		}
		return
	}
	const nobody = 65534
	for name, c := range map[string]struct {
		change  func(dir, file string) error
		trusted bool
	}{
		"root's":                 {func(_, _ string) error { return nil }, true},
		"missing":                {func(_, file string) error { return os.Remove(file) }, true},
		"in a sticky directory":  {func(dir, _ string) error { return os.Chmod(dir, os.ModeSticky|0o777) }, true},
		"missing there":          {func(dir, file string) error { return errors.Join(os.Chmod(dir, os.ModeSticky|0o777), os.Remove(file)) }, false},
		"of another user":        {func(_, file string) error { return os.Chown(file, nobody, 0) }, false},
		"of another group":       {func(_, file string) error { return errors.Join(os.Chown(file, 0, nobody), os.Chmod(file, 0o664)) }, false},
		"in another's directory": {func(dir, _ string) error { return os.Chown(dir, nobody, 0) }, false},
		"a link to everyone's file": {func(dir, file string) error {
			return errors.Join(os.Rename(file, dir+"/real"), os.Chmod(dir+"/real", 0o666), os.Symlink("real", file))
		}, false},
	} {
		dir := t.TempDir()
		file := filepath.Join(dir, "compose.yaml")
		if err := errors.Join(os.WriteFile(file, nil, 0o644), c.change(dir, file)); err != nil {
			t.Fatal(err)
		}
		if who := otherWriter(file, dir+"/socket"); (who == "") != c.trusted {
			t.Errorf("%s: want it trusted: %t; got %q", name, c.trusted, who)
		}
	}
}

func TestAllFilesThatComposeWouldReadAreVisited(t *testing.T) {
	dir := t.TempDir()
	write := func(name, text string) {
		if err := os.WriteFile(filepath.Join(dir, name), []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	write("loop.yaml", "include: [compose.yaml, a.yaml]")
	for text, want := range map[string]string{
		"include:\n  - a.yaml":                                 ".env a.yaml",
		"\ufeffinclude: [sub/a.yaml]\r\n":                      "sub/.env sub/a.yaml",
		`{"services": {}, "include": ["a.yaml"]}`:              ".env a.yaml",
		"include: [loop.yaml]":                                 ".env a.yaml loop.yaml",
		"services: {}\n---\ninclude: [a.yaml]":                 ".env a.yaml",
		"include: [{path: [a.yaml, b.yaml], env_file: a.env}]": "a.env a.yaml b.yaml",
		"include: [{path: a.yaml, project_directory: sub}]":    "a.yaml sub/.env",
		"x-a: &a {extends: {file: a.yaml}}\nservices: {db: {<<: *a, ports: !reset []}, old: !reset null}": "a.yaml",
		"services:\n  db:\n    extends: {service: base}\n    env_file: db.env":                            "",
		"# include: [a.yaml]\nsecrets:\n  word:\n    file: word.txt":                                      "",
		"include: [$HOME/a.yaml]":                "refused",
		"include: [oci://registry.test/a]":       "refused",
		"services: {db: {extends: {file: ~/a}}}": "refused",
		"include: [a.yaml":                       "refused",
	} {
		write("compose.yaml", text)
		var visited []string
		err := readByCompose(filepath.Join(dir, "compose.yaml"), dir, func(path string) error {
			if name, _ := filepath.Rel(dir, path); name != "compose.yaml" && !slices.Contains(visited, name) {
				visited = append(visited, name)
			}
			return nil
		}, map[[2]string]bool{})
		got := strings.Join(slices.Sorted(slices.Values(visited)), " ")
		if err != nil {
			got = "refused"
		}
		if got != want {
			t.Errorf("%q: want %q; got %q, %v", text, want, got, err)
		}
	}
}
