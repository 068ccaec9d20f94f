//go:build lab

package patching

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/replicante-io/playbooks/api/client"
	"github.com/replicante-io/playbooks/record"
	"github.com/replicante-io/playbooks/tests/robustness/lab"
	"github.com/replicante-io/playbooks/tests/testenv"
	"github.com/replicante-io/playbooks/tests/wait"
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

// waitTimeout is a generous limit for operations that take a minute or two on an idle machine.
const waitTimeout = 8 * time.Minute

// site consists of three replicas and the cluster "orders", which has three machines with Redis, Sentinel and the drop-in.
type site struct {
	*lab.Site
	api     *client.Client
	nodes   []*lab.Machine
	version int // the latest version of the package "tool"
}

// installed is the site that all tests share. The tests run sequentially.
var installed struct {
	sync.Once
	site *site
}

func theSite(t *testing.T) *site {
	t.Helper()
	config := lab.Prepared(testenv.MachineRoot(t, "../../../tools/machine", "unattended"), testenv.Mongod(t))
	installed.Do(func() { installed.site = install(t, config) })
	if installed.site == nil {
		t.Fatal("the installation has failed in an earlier test")
	}
	return installed.site
}

func install(t *testing.T, config lab.Config) *site {
	config.NoNodes = true
	plane, err := lab.Install(context.Background(), config)
	must(t, err)
	s := &site{Site: plane}
	s.api, err = s.Client(s.Servers...)
	must(t, err)
	s.publish(t, "")
	script, err := os.ReadFile("testdata/node.sh")
	must(t, err)
	for i := 1; i <= 3; i++ {
		m, err := s.Add(t.Context(), fmt.Sprintf("redis-%d", i), fmt.Sprintf("10.77.2.%d", i))
		must(t, err)
		must(t, errors.Join(m.Write("/root/node.sh", string(script), 0o755), m.PowerOn(t.Context())))
		run(t, m, "./node.sh "+s.Shared())
		s.nodes = append(s.nodes, m)
	}
	join := regexp.MustCompile(`(?m)^\S+ repliagent join .*`).FindString(s.admin(t, "replictl node invite -c orders"))
	for _, m := range s.nodes {
		// Sentinel looks for new replicas every ten seconds. Until then, join sees plain replication.
		wait.Until(t, "Sentinel watches "+m.Name, func() bool { return strings.Contains(run(t, m, "redis-cli pubsub channels"), "__sentinel__:hello") })
		wait.For(t, "join of "+m.Name, func() error {
			_, err := m.Run(t.Context(), join+" --driver redis --address 127.0.0.1:6379 --allow restart")
			return err
		})
		if unit := run(t, m, "systemctl cat apt-daily-upgrade"); strings.Contains(unit, "replicante") {
			t.Fatalf("want the drop-in off after the installation; got\n%s", unit)
		}
		run(t, m, documented(t, " enable"))
	}
	s.allowHolds(t, "orders", true)
	wait.Until(t, "three healthy nodes", func() bool { return strings.Count(s.admin(t, "replictl node list -c orders"), " HEALTHY") == 3 })
	return s
}

// documented returns the code block of docs/holds.md that contains "unattended-upgrade" followed by text.
func documented(t *testing.T, text string) string {
	t.Helper()
	blocks, err := walkthrough.Blocks("holds.md")
	must(t, err)
	at := slices.IndexFunc(blocks, func(b walkthrough.Block) bool { return strings.Contains(b.Text, "unattended-upgrade"+text) })
	if at < 0 {
		t.Fatalf("docs/holds.md has no block with %q", text)
	}
	return blocks[at].Text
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
	ctx, cancel := context.WithTimeout(t.Context(), waitTimeout)
	defer cancel()
	printed, err := m.Run(ctx, command)
	must(t, err)
	return strings.TrimSpace(printed)
}

func (s *site) admin(t *testing.T, command string) string {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), waitTimeout)
	defer cancel()
	printed, err := s.Admin(ctx, command)
	must(t, err)
	return printed
}

func (s *site) allowHolds(t *testing.T, cluster string, allow bool) {
	t.Helper()
	document := fmt.Appendf(nil, "{apiVersion: replicante.io/v1, kind: Cluster, metadata: {name: %s}, spec: {nodes_may_hold: %t}}", cluster, allow)
	_, err := s.api.Apply(t.Context(), []client.File{{Name: cluster + ".yaml", Data: document}})
	must(t, err)
}

// publish offers the next version of the package "tool" to all nodes. The package runs script at the end of its installation.
func (s *site) publish(t *testing.T, script string) {
	t.Helper()
	s.version++
	if printed, err := exec.Command("testdata/publish.sh", s.Shared(), strconv.Itoa(s.version), script).CombinedOutput(); err != nil {
		t.Fatalf("publish a package: %v\n%s", err, printed)
	}
	for _, m := range s.nodes {
		run(t, m, "apt-get update")
	}
}

// patched reports whether a machine has the newest package.
func (s *site) patched(t *testing.T, m *lab.Machine) bool {
	t.Helper()
	return run(t, m, "dpkg-query -W -f '${Version} ${db:Status-Status}' tool") == fmt.Sprint(s.version, " installed")
}

// runs returns the runs of a playbook, the newest first.
func (s *site) runs(t *testing.T, playbook string) []record.Run {
	t.Helper()
	runs, err := s.api.Runs(t.Context(), client.RunFilter{Playbook: playbook, Limit: 500})
	must(t, err)
	return runs
}

// awaitEnd waits until all runs of a playbook have ended, and returns them.
func (s *site) awaitEnd(t *testing.T, playbook string) (runs []record.Run) {
	t.Helper()
	wait.Within(waitTimeout).For(t, "the end of all runs of "+playbook, func() error {
		runs = s.runs(t, playbook)
		if at := slices.IndexFunc(runs, isOpen); at >= 0 {
			return errors.New(s.admin(t, "replictl run show "+runs[at].ID+" || true; sleep 0.5"))
		}
		return nil
	})
	return runs
}

func isOpen(r record.Run) bool { return !r.State.Final() }

// events returns the lines of the machines' shared event log: "NODE patches", "NODE stops ROLE" and "NODE serves".
func (s *site) events(t *testing.T) []string { return s.lines(t, "events") }

func (s *site) lines(t *testing.T, file string) []string {
	t.Helper()
	text, err := os.ReadFile(filepath.Join(s.Shared(), file))
	must(t, err)
	return strings.Split(strings.TrimSpace(string(text)), "\n")
}

const bootID = "cat /proc/sys/kernel/random/boot_id"
