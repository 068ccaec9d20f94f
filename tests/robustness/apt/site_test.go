//go:build integration

package apt

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/replicante-io/playbooks/record"
	"github.com/replicante-io/playbooks/tests/robustness/lab"
	"github.com/replicante-io/playbooks/tests/testenv"
	"github.com/replicante-io/playbooks/tests/wait"
)

func TestMain(m *testing.M) {
	if lab.Inside() || os.Geteuid() != 0 {
		os.Exit(testenv.Main(m))
	}
	code, err := lab.Enter()
	if err != nil {
		fmt.Fprintln(os.Stderr, err)
		code = 1
	}
	os.Exit(code)
}

// timeout is a generous limit for operations that take a minute on an idle machine.
const timeout = 6 * time.Minute

// site consists of a control machine and the cluster "orders", which has three machines with Redis and Sentinel.
type site struct {
	*network
	dnf     bool // true if the nodes use dnf instead of apt
	core    *lab.Machine
	nodes   []*lab.Machine
	version int // the latest version of the package "tool"
}

// network is the lab of both sites. The test process serves their repositories.
type network struct {
	*lab.Lab
	mu     sync.Mutex
	refuse func(node, path string) bool // selects the requests that get a 404; may be nil
}

// All tests share these variables, and run sequentially.
var (
	theNetwork *network
	sites      = map[bool]*site{} // by site.dnf; nil after a failure
	variant    []string           // the arguments of tools/machine
)

func theSite(t *testing.T) *site { return siteWith(t, false) }

func siteWith(t *testing.T, dnf bool) *site {
	t.Helper()
	if os.Geteuid() != 0 {
		t.Skip("only root can boot machines")
	}
	t.Cleanup(func() {
		if t.Failed() {
			sites[dnf] = nil
		}
	})
	if theNetwork == nil {
		theNetwork = newNetwork(t)
	}
	if _, tried := sites[dnf]; !tried {
		sites[dnf] = install(t, &site{network: theNetwork, dnf: dnf})
	}
	if sites[dnf] == nil {
		t.Fatal("an earlier test has failed, and may have left the machines broken")
	}
	return sites[dnf]
}

// choose returns the text for the site's installer.
func (s *site) choose(apt, dnf string) string {
	if s.dnf {
		return dnf
	}
	return apt
}

func newNetwork(t *testing.T) *network {
	made, err := lab.New(t.Context(), testenv.MachineRoot(t, "../../../tools/machine", variant...), testenv.Programs(t), nil)
	must(t, err)
	n := &network{Lab: made}
	must(t, exec.Command("cp", "-r", "../../../deploy", "testdata/machine.sh", "testdata/publish-rpm.sh", "../../systemd/testdata/root/publish.sh", n.Shared()).Run())
	listener, err := net.Listen("tcp", "10.77.0.1:80") // the lab's own network
	must(t, err)
	go func() { _ = http.Serve(listener, n) }() // the server runs until the lab exits
	return n
}

func install(t *testing.T, s *site) *site {
	setUp, subnet := s.Shared()+"/machine.sh "+s.Shared()+"/deploy ", s.choose("10.77.1.", "10.77.2.")
	for i, name := range []string{"core", "redis-1", "redis-2", "redis-3"} {
		m, err := s.Add(t.Context(), s.choose("", "rpm-")+name, fmt.Sprint(subnet, i))
		must(t, err)
		must(t, m.PowerOn(t.Context()))
		if i > 0 {
			run(t, m, setUp+subnet+"1")
			s.nodes = append(s.nodes, m)
			continue
		}
		s.core = m
		run(t, m, setUp+"&& replicore init --host "+m.Address)
		s.publishTool(t, "true")
		if s.dnf {
			s.publish(t, "main", "redis_again $(redis_version) $(redis_version)")
		}
	}
	join := regexp.MustCompile(`(?m)^\S+ repliagent join .*`).FindString(run(t, s.core, "replictl node invite -c orders"))
	for _, m := range s.nodes {
		// Sentinel looks for new replicas every ten seconds. Until then, join sees plain replication.
		wait.Until(t, "Sentinel watches "+m.Name, func() bool { return strings.Contains(run(t, m, "redis-cli pubsub channels"), "__sentinel__:hello") })
		wait.For(t, "join of "+m.Name, func() error {
			_, err := m.Run(t.Context(), join+" --driver redis --address 127.0.0.1:6379 --allow restart,upgrade,patch,reboot")
			return err
		})
	}
	s.awaitHealthy(t)
	return s
}

// ServeHTTP serves the shared directory. It omits modification times, because apt would miss a change within the same second.
func (n *network) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	host, _, _ := net.SplitHostPort(r.RemoteAddr)
	n.mu.Lock()
	refused := n.refuse != nil && n.refuse("redis-"+host[len(host)-1:], r.URL.Path)
	n.mu.Unlock()
	if content, err := os.ReadFile(filepath.Join(n.Shared(), filepath.Clean(r.URL.Path))); err != nil || refused {
		http.NotFound(w, r)
	} else {
		http.ServeContent(w, r, "", time.Time{}, bytes.NewReader(content))
	}
}

// publish runs functions of publish.sh to update a repository. It uses the control machine, which still has the original packages.
func (s *site) publish(t *testing.T, repository, commands string) {
	t.Helper()
	must(t, s.core.Write("/root/now.sh", fmt.Sprintf("mkdir -p %[1]s/%[2]s\nln -sfn %[1]s/%[2]s /srv/repository\n. %[1]s/%[4]s\n%[3]s\n",
		s.Shared(), repository, commands, s.choose("publish.sh", "publish-rpm.sh")), 0o644))
	run(t, s.core, "bash now.sh")
}

// publishTool offers the next version of the package "tool", with an install script.
func (s *site) publishTool(t *testing.T, script string) {
	t.Helper()
	s.version++
	s.publish(t, "main", fmt.Sprintf("own tool %d '%s'", s.version, script))
}

func (s *site) awaitHealthy(t *testing.T) {
	t.Helper()
	wait.Within(timeout).For(t, "three healthy nodes", func() error {
		if list := run(t, s.core, "replictl node list -c orders"); strings.Count(list, " HEALTHY") != 3 {
			return errors.New(list)
		}
		return nil
	})
}

// follow runs a replictl command, and checks that its run ends in the state want. It returns the output, joined into one line.
func (s *site) follow(t *testing.T, want record.RunState, command string) string {
	t.Helper()
	if !strings.HasPrefix(command, "run watch") {
		command += " --wait"
	}
	printed := run(t, s.core, "replictl "+command+" || true")
	t.Logf("replictl %s\n%s", command, printed)
	if got := s.last(t).State; got != want {
		t.Fatalf("want the run %s; got %s", want, got)
	}
	if line := oneLine(printed); strings.Contains(line, "apt cannot") && want == record.RunFailed && strings.Contains(line, "in fact healthy") {
		t.Error("want no advice to accept a node on which apt has failed")
	}
	return oneLine(printed)
}

func oneLine(text string) string { return strings.Join(strings.Fields(text), " ") }

func (s *site) last(t *testing.T) (last record.Run) {
	t.Helper()
	must(t, json.Unmarshal([]byte(run(t, s.core, "replictl run get last -o json")), &last))
	return last
}

// changes returns the changes that an action reported on each node. It reads the action's last attempt in the latest run.
func (s *site) changes(t *testing.T, action string) map[string]string {
	t.Helper()
	var nodes []record.RunNode
	must(t, json.Unmarshal([]byte(run(t, s.core, "replictl run nodes last -o json")), &nodes))
	changes := map[string]string{}
	for _, n := range nodes {
		for _, a := range n.Actions {
			if a.Kind == action {
				changes[n.Node] = fmt.Sprint(a.Payload["changes"])
			}
		}
	}
	return changes
}

// state describes a node. The test reads it directly from the machine, bypassing the agent.
type state struct{ Tool, Redis, Process, Role string }

func (s *site) states(t *testing.T) (states []state) {
	t.Helper()
	for _, m := range s.nodes {
		states = append(states, state{s.installed(t, m, "tool"), s.installed(t, m, "redis-server"),
			run(t, m, "systemctl show -p MainPID --value redis-server"), run(t, m, "redis-cli role | head -n 1")})
	}
	return states
}

// installed returns the version and the state of a package, such as "2 installed".
func (s *site) installed(t *testing.T, m *lab.Machine, name string) string {
	t.Helper()
	return run(t, m, s.choose("dpkg-query -W -f '${Version} ${db:Status-Status}' ", "rpm -q --qf '%{VERSION} installed' ")+name)
}

// touched returns the nodes whose packages, process or role differ from the given earlier state.
func (s *site) touched(t *testing.T, before []state) (nodes []*lab.Machine) {
	t.Helper()
	for i, now := range s.states(t) {
		if now != before[i] {
			nodes = append(nodes, s.nodes[i])
		}
	}
	return nodes
}

// wantPatched checks that all nodes have the newest "tool".
func (s *site) wantPatched(t *testing.T) {
	t.Helper()
	for i, now := range s.states(t) {
		if want := fmt.Sprint(s.version, " installed"); now.Tool != want {
			t.Fatalf("want tool %s on %s; got %s", want, s.nodes[i].Name, now.Tool)
		}
	}
}

func wantTexts(t *testing.T, printed string, texts ...string) {
	t.Helper()
	for _, text := range texts {
		if !strings.Contains(printed, text) {
			t.Fatalf("want %q; got %s", text, printed)
		}
	}
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func run(t *testing.T, m *lab.Machine, command string) string {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), timeout)
	defer cancel()
	printed, err := m.Run(ctx, command)
	must(t, err)
	return strings.TrimSpace(printed)
}
