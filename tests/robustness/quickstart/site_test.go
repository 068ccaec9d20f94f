//go:build lab

package quickstart

import (
	"context"
	"fmt"
	"io"
	"os"
	"regexp"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/replicante-io/playbooks/tests/robustness/lab"
	"github.com/replicante-io/playbooks/tests/testenv"
	"github.com/replicante-io/playbooks/tests/walkthrough"
)

func TestMain(m *testing.M) {
	if lab.Inside() || os.Geteuid() != 0 {
		os.Exit(m.Run())
	}
	code, err := lab.Enter()
	if err != nil {
		fmt.Fprintln(os.Stderr, err)
		code = 1
	}
	os.Exit(code)
}

// datastores has the releases of MongoDB that tools/conda has installed.
const datastores = "/usr/local/lib/datastores"

// network is shared by all tests.
var network struct {
	sync.Once
	lab   *lab.Lab
	hosts map[string]string
	err   error
}

// boot starts machines, and installs a script from testdata on each as /root/script.
func boot(t *testing.T, script string, names ...string) (machines []*lab.Machine) {
	t.Helper()
	base := testenv.MachineRoot(t, "../../../tools/machine", "patroni")
	network.Do(func() {
		network.hosts = map[string]string{}
		for i, kind := range []string{"core", "db", "pg", "mongo", "fresh", "grown", "whole", "lost", "again", "pair", "plane", "single"} {
			for n := 1; n <= 6; n++ {
				network.hosts[fmt.Sprintf("%s-%d.example", kind, n)] = fmt.Sprintf("10.77.%d.%d", i+1, n)
			}
		}
		network.lab, network.err = lab.New(context.Background(), base, os.Getenv("PACKAGES"), network.hosts)
		if network.err == nil && script == "three.sh" {
			network.lab.DiskSize, network.lab.Programs = 3<<30, []string{datastores}
		}
	})
	must(t, network.err)
	text, err := os.ReadFile("testdata/" + script)
	must(t, err)
	for _, name := range names {
		m, err := network.lab.Add(t.Context(), name, network.hosts[name+".example"])
		must(t, err)
		must(t, m.Write("/root/script", "#!/bin/bash\nset -e\n"+string(text), 0o755))
		must(t, m.PowerOn(t.Context()))
		machines = append(machines, m)
	}
	return machines
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// run runs a shell command on a machine, and returns what it has printed.
func run(t *testing.T, m *lab.Machine, command string) string {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), 10*time.Minute)
	defer cancel()
	printed, err := m.Run(ctx, command)
	must(t, err)
	return printed
}

var question = regexp.MustCompile(`(?m)^.*[\]:] \z`)

// paste runs a step in a terminal, and compares the output with the guide. It answers each prompt with the text that follows the
// prompt in the guide. The argument "unshown" lists additional prompts and answers that the guide omits.
func paste(t *testing.T, m *lab.Machine, step walkthrough.Step, unshown string) (screen string) {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), 10*time.Minute)
	defer cancel()
	cmd := m.Command(ctx, `TERM=dumb script -qec "set -e; $STEP" /dev/null`)
	cmd.Env = append(cmd.Env, "STEP="+step.Text)
	keys, err := cmd.StdinPipe()
	must(t, err)
	terminal, err := cmd.StdoutPipe()
	must(t, err)
	must(t, cmd.Start())
	defer context.AfterFunc(ctx, func() { _ = terminal.Close() })()
	for buffer := make([]byte, 64<<10); err == nil; {
		var n int
		n, err = terminal.Read(buffer)
		screen += strings.ReplaceAll(string(buffer[:n]), "\r", "")
		if asked := question.FindString(screen); asked != "" {
			if _, rest, known := strings.Cut("\n"+unshown+"\n"+step.Shown, "\n"+asked); known {
				answer, _, _ := strings.Cut(rest, "\n")
				_, err = io.WriteString(keys, answer+"\n")
			}
		}
	}
	if err := cmd.Wait(); err != nil || !strings.Contains(step.Text, "apt-get") && !regexp.MustCompile(step.Pattern()).MatchString(screen) {
		t.Fatalf("%s on %s: want\n%s\ngot, with the error %v:\n%s", step.Place, m.Name, step.Shown, err, screen)
	}
	return screen
}
