//go:build outside

// Package agent_test follows docs/reference/agent-protocol.md as a reader would: it runs the commands of the page.
package agent_test

import (
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/replicante-io/playbooks/tests/robustness/cluster"
	"github.com/replicante-io/playbooks/tests/testenv"
	"github.com/replicante-io/playbooks/tests/wait"
)

// reader runs the commands of the page, with temporary directories and free ports.
type reader struct {
	t      *testing.T
	dir    string
	adapt  *strings.Replacer
	agent  string // the command that starts the agent
	begun  string // a file with a line for each backup that has begun
	finish string // creating this file lets all backups finish
}

func TestMain(m *testing.M) { os.Exit(testenv.Main(m)) }

func TestThePageAboutAgentsIsTrue(t *testing.T) {
	testenv.Program(t, "etcd", "etcdctl")
	t.Chdir("../..")
	r := newReader(t)
	blocks := r.commands()
	if len(blocks) != 3 {
		t.Fatalf("the page has %d blocks of commands", len(blocks))
	}

	plane := blocks[0][len(blocks[0])-1] // after make build
	r.start("plane", plane)
	wait.ForText(r.t, "ready at", func() string { return r.log("plane") })
	r.run(blocks[1][0])
	r.agent = blocks[1][1]
	agent := r.start("agent", r.agent)
	wait.ForText(r.t, "HEALTHY", func() string { return r.output(blocks[2][0]) })

	ran := 0
	for _, command := range blocks[2] {
		output := r.run(command)
		switch {
		case strings.Contains(command, "start agent-upgrade"):
			r.contains(output, "step upgrade failed with exit code 3")
			r.contains(output, `The command printed "no such version".`)
		case strings.Contains(command, "start agent-backup"):
			wait.ForText(r.t, "begun", func() string { return r.read(r.begun) })
		case strings.Contains(command, "run get last"):
			wait.ForText(r.t, "cannot stop actions", func() string { return r.output(command) })
		default:
			continue
		}
		ran++
	}
	if ran != 3 {
		t.Fatalf("the page has %d of 3 commands: %q", ran, blocks[2])
	}
	r.release()
	last := r.adapt.Replace("bin/replictl run get last")
	wait.ForText(r.t, "done", func() string { // the action may also finish after the run has stopped waiting for it
		return strings.ToLower(r.output(r.adapt.Replace("bin/replictl run nodes last")))
	})

	// Kill and restart the agent during an action. The action's result is then unknown, and it must not start again.
	if err := os.Remove(r.finish); err != nil {
		t.Fatal(err)
	}
	before := strings.Count(r.read(r.begun), "begun")
	r.run(r.adapt.Replace("bin/replictl run start agent-backup --cluster orders"))
	wait.ForText(r.t, strings.Repeat("begun\n", before+1), func() string { return r.read(r.begun) })
	agent.Kill()
	agent = r.start("agent", r.agent)
	wait.ForText(r.t, "the outcome of step backup is unknown", func() string { return r.output(last) })
	r.release()
	if now := strings.Count(r.read(r.begun), "begun"); now != before+1 {
		t.Errorf("a backup began %d times", now-before)
	}

	agent.Kill()
	wait.ForText(r.t, "gone since", func() string { return r.output(blocks[2][0]) })
}

func newReader(t *testing.T) *reader {
	dir := t.TempDir()
	t.Setenv("RCTL_CONFIG", filepath.Join(dir, "contexts.yaml"))
	bin := testenv.Programs(t)
	r := &reader{t: t, dir: dir, begun: filepath.Join(dir, "begun"), finish: filepath.Join(dir, "finish")}
	// The backup runs until the test ends it, so the speed of the machine does not matter.
	program := r.read("examples/agent/agent.py")
	backup := fmt.Sprintf(`echo begun >> %s; while [ -d %s ] && [ ! -e %s ]; do sleep 0.1; done`, r.begun, dir, r.finish)
	changed := strings.Replace(program, `"sleep 10"`, fmt.Sprintf("%q", backup), 1)
	if changed == program {
		t.Fatal("the example has no backup that takes 10 seconds")
	}
	if err := os.WriteFile(filepath.Join(dir, "agent.py"), []byte(changed), 0o700); err != nil {
		t.Fatal(err)
	}
	r.adapt = strings.NewReplacer(
		"bin/replicore dev", fmt.Sprintf("exec %s/replicore dev --listen 127.0.0.1:%d", bin, testenv.FreePort(t)), "bin/", bin+"/",
		"examples/agent/agent.py", "exec "+dir+"/agent.py", "/tmp/", dir+"/",
		"127.0.0.1:2379", fmt.Sprintf("127.0.0.1:%d", testenv.FreePort(t)), "127.0.0.1:16018", fmt.Sprintf("127.0.0.1:%d", testenv.FreePort(t)))
	t.Cleanup(func() {
		if t.Failed() {
			t.Logf("the control plane:\n%s\nthe agent:\n%s", r.log("plane"), r.log("agent"))
		}
	})
	return r
}

// commands returns the lines of each command block on the page.
func (r *reader) commands() [][]string {
	_, text, _ := strings.Cut(r.read("docs/reference/agent-protocol.md"), "\n## Try the example\n")
	text, _, _ = strings.Cut(text, "\n## ")
	var blocks [][]string
	for i, part := range strings.Split(text, "\n```") {
		if i%2 == 1 {
			blocks = append(blocks, strings.Split(strings.TrimSpace(r.adapt.Replace(part)), "\n"))
		}
	}
	return blocks
}

// start runs a command that does not end by itself.
func (r *reader) start(name, command string) *cluster.Process {
	r.t.Helper()
	return testenv.NewProgram(r.t, filepath.Join(r.dir, name+".log"), "bash", "-c", command)
}

var exitCode = regexp.MustCompile(`# exit code (\d+)`)

// run runs a command, checks that it ends as the page says, and returns its output.
func (r *reader) run(command string) string {
	r.t.Helper()
	want := "0"
	if said := exitCode.FindStringSubmatch(command); said != nil {
		want = said[1]
	}
	out, err := exec.CommandContext(r.t.Context(), "bash", "-c", command).CombinedOutput()
	code := 0
	if exit := new(exec.ExitError); errors.As(err, &exit) {
		code = exit.ExitCode()
	} else if err != nil {
		r.t.Fatal(err)
	}
	if fmt.Sprint(code) != want {
		r.t.Fatalf("%s\nended with exit code %d:\n%s", command, code, out)
	}
	return string(out)
}

// output returns the output of a command as one line. The command may fail.
func (r *reader) output(command string) string {
	out, _ := exec.CommandContext(r.t.Context(), "bash", "-c", command).CombinedOutput()
	return strings.Join(strings.Fields(string(out)), " ")
}

func (r *reader) contains(text, part string) {
	r.t.Helper()
	if !strings.Contains(text, part) {
		r.t.Errorf("%q is not in:\n%s", part, text)
	}
}

// release lets the running backups finish.
func (r *reader) release() {
	r.t.Helper()
	if err := os.WriteFile(r.finish, nil, 0o600); err != nil {
		r.t.Fatal(err)
	}
}

func (r *reader) log(name string) string { return r.read(filepath.Join(r.dir, name+".log")) }

func (r *reader) read(file string) string {
	data, err := os.ReadFile(file)
	if err != nil && !errors.Is(err, os.ErrNotExist) {
		r.t.Fatal(err)
	}
	return string(data)
}
