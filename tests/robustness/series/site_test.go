//go:build outside

package series

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net"
	"net/http"
	"os"
	"os/exec"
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

// patient waits for servers that share two cores.
var patient = wait.Within(4 * time.Minute)

// The tests run one after the other, and share a network. Each has its own machines, in the next subnet.
var (
	network *lab.Lab
	subnets int
)

// site is a control machine, and the nodes of one datastore.
type site struct {
	*testing.T
	core  *lab.Machine
	nodes []*lab.Machine
}

// boot starts a control plane and empty nodes. It skips the test unless the named folders of /usr/local/lib/datastores exist.
func boot(t *testing.T, nodes int, dependency string, folders ...string) *site {
	const datastores = "/usr/local/lib/datastores"
	s := &site{T: t}
	root := testenv.MachineRoot(t, "../../../tools/machine")
	for _, folder := range folders {
		if _, err := os.Stat(datastores + "/" + folder); err != nil {
			testenv.Absent(t, dependency, folder+" is not installed")
		}
	}
	if network == nil {
		made, err := lab.New(t.Context(), root, testenv.Programs(t), nil)
		s.must(err)
		s.host("cp", "-r", "../../../deploy", "testdata/machine.sh", made.Shared())
		s.host("mount", "--mkdir", "--bind", datastores, made.Shared()+"/datastores")
		listener, err := net.Listen("tcp", "10.77.0.1:80") // the lab's own network
		s.must(err)
		go func() { _ = http.Serve(listener, http.FileServer(http.Dir(made.Shared()+"/repositories"))) }() // it runs until the lab exits
		network, made.DiskSize = made, 4<<30
	}
	subnets++
	for i := range nodes + 1 {
		m, err := network.Add(t.Context(), fmt.Sprintf("m%d-%d", subnets, i), fmt.Sprintf("10.77.%d.%d", subnets, i))
		s.must(err)
		s.must(m.PowerOn(context.WithoutCancel(t.Context())))
		t.Cleanup(func() {
			if t.Failed() {
				log, _ := s.try(m, "{ journalctl -b -n 6 -o cat -u store; journalctl -b -n 3 -o cat -u repliagent; } | cut -c -300")
				t.Logf("%s:\n%s", m.Name, log)
			}
			_, _ = m.PowerOff(context.WithoutCancel(t.Context()))
		})
		s.nodes = append(s.nodes, m)
	}
	s.everywhere("install_product")
	s.core, s.nodes = s.nodes[0], s.nodes[1:]
	s.do(s.core, "replicore init --host "+s.core.Address)
	return s
}

func (s *site) must(err error) {
	s.Helper()
	if err != nil {
		s.Fatal(err)
	}
}

// host runs a command outside the machines, but in their network.
func (s *site) host(command ...string) string {
	s.Helper()
	printed, err := exec.CommandContext(s.Context(), command[0], command[1:]...).CombinedOutput()
	if err != nil {
		s.Fatalf("%q: %v: %s", command, err, printed)
	}
	return string(printed)
}

func (s *site) publish(product string, series ...string) {
	for _, one := range series {
		s.host("testdata/publish.sh", network.Shared(), product, one)
	}
}

func (s *site) addresses(port string) (all []string) {
	for _, m := range s.nodes {
		all = append(all, m.Address+port)
	}
	return all
}

func (s *site) try(m *lab.Machine, script string) (string, error) {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(s.Context()), 15*time.Minute)
	defer cancel()
	command := m.Command(ctx, `exec bash -euc "$SCRIPT"`)
	command.Env = append(command.Env, "SHARED="+network.Shared(), "ADDRESS="+m.Address, "PEERS="+strings.Join(s.addresses(""), " "),
		"SCRIPT=. $SHARED/machine.sh; cd /\n"+script)
	printed, err := command.CombinedOutput()
	if err != nil {
		err = fmt.Errorf("%s: %s: %w: %s", m.Name, script, err, printed)
	}
	return strings.TrimSpace(string(printed)), err
}

func (s *site) do(m *lab.Machine, script string) string {
	s.Helper()
	printed, err := s.try(m, script)
	s.must(err)
	return printed
}

func (s *site) everywhere(script string) {
	s.Helper()
	errs := make([]error, len(s.nodes))
	var all sync.WaitGroup
	for i, m := range s.nodes {
		all.Go(func() { _, errs[i] = s.try(m, script) })
	}
	all.Wait()
	s.must(errors.Join(errs...))
}

// show runs a command that may fail, logs its output, and returns that in one line.
func (s *site) show(m *lab.Machine, command string) string {
	s.Helper()
	printed, _ := s.try(m, command)
	s.Logf("$ %s\n%s", command, printed)
	return strings.Join(strings.Fields(printed), " ")
}

func (s *site) want(printed string, texts ...string) {
	s.Helper()
	for _, text := range texts {
		if !strings.Contains(printed, text) {
			s.Fatalf("want %q; got %s", text, printed)
		}
	}
}

// await repeats a command of replictl until it prints a text, or no longer does.
func (s *site) await(arguments, text string, present bool) {
	s.Helper()
	patient.For(s, fmt.Sprintf("%q in replictl %s is %v", text, arguments, present), func() error {
		printed, _ := s.try(s.core, "sleep 0.5; replictl "+arguments)
		if strings.Contains(strings.Join(strings.Fields(printed), " "), text) != present {
			return errors.New(printed)
		}
		return nil
	})
	s.show(s.core, "replictl "+arguments)
}

// join makes machines the nodes of a cluster, and waits until they are healthy.
func (s *site) join(cluster, flags string, machines ...*lab.Machine) {
	s.Helper()
	join := regexp.MustCompile(`(?m)^\S+ repliagent join .*`).FindString(s.do(s.core, "replictl node invite -c "+cluster))
	for _, m := range machines {
		patient.For(s, "the join of "+m.Name, func() error {
			_, err := s.try(m, "sleep 1; "+join+" --unit store "+flags)
			return err
		})
	}
	s.awaitHealthy(cluster, len(machines))
}

func (s *site) awaitHealthy(cluster string, count int) {
	s.Helper()
	patient.For(s, "healthy nodes", func() error {
		if list := s.do(s.core, "sleep 0.5; replictl node list -c "+cluster); strings.Count(list, " HEALTHY") != count {
			return errors.New(list)
		}
		return nil
	})
}

func (s *site) read(into any, arguments string) {
	s.Helper()
	s.must(json.Unmarshal([]byte(s.do(s.core, "replictl "+arguments+" -o json 2>/dev/null")), into))
}

func (s *site) wantRun(state record.RunState) {
	s.Helper()
	var last record.Run
	if s.read(&last, "run get last"); last.State != state {
		s.Fatalf("want the run %s; got %s", state, last.State)
	}
}

func (s *site) node(id string) *lab.Machine {
	for _, m := range s.nodes {
		if m.Name == id {
			return m
		}
	}
	s.Fatalf("want a machine %s", id)
	return nil
}
