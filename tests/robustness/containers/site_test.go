//go:build outside

package containers

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"regexp"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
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
var patient = wait.Within(3 * time.Minute)

// kind is what defines a container.
type kind string

const (
	docker  kind = "docker" // docker run
	podman  kind = "podman" // podman run
	compose kind = "compose"
	quadlet kind = "quadlet"
)

// site has the network and the control plane that all tests share. Each test has its own machines and clusters.
var site struct {
	sync.Mutex
	network  *lab.Lab
	core     *lab.Machine
	machines atomic.Int32
	clusters atomic.Int32
}

// machine is a machine as one test uses it.
type machine struct {
	*lab.Machine
	t    *testing.T
	kind kind
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// core returns the machine of the control plane. The first call boots it.
func core(t *testing.T) machine {
	root := testenv.MachineRoot(t, "../../../tools/machine", "containers")
	site.Lock()
	defer site.Unlock()
	if site.network == nil {
		network, err := lab.New(t.Context(), root, testenv.Programs(t), map[string]string{"registry.test": "127.0.0.1"})
		must(t, err)
		must(t, exec.CommandContext(t.Context(), "cp", "-r", "../../../deploy", "testdata/server.sh", "testdata/project.sh", network.Shared()).Run())
		network.DiskSize, network.Engines = 4<<30, true
		site.network = network
		m := powerOn(t, quadlet)
		m.do("replicore init --host " + m.Address)
		site.core = m.Machine
	}
	if site.core == nil {
		t.Fatal("want a control plane; an earlier test could not start it")
	}
	return machine{site.core, t, quadlet}
}

func powerOn(t *testing.T, k kind) machine {
	number := site.machines.Add(1)
	added, err := site.network.Add(t.Context(), fmt.Sprintf("m%03d", number), fmt.Sprint("10.77.1.", number))
	must(t, err)
	must(t, added.PowerOn(context.WithoutCancel(t.Context())))
	m := machine{added, t, k}
	m.do("install_product")
	return m
}

// boot returns a machine without containers, which runs until the test ends.
func boot(t *testing.T, k kind) machine {
	core(t)
	m := powerOn(t, k)
	t.Cleanup(func() {
		m.explain()
		_ = m.Discard(context.WithoutCancel(t.Context()))
	})
	return m
}

// onEach runs a test for each kind, in parallel, and each on its own machine.
func onEach(t *testing.T, kinds []kind, test func(machine)) {
	t.Parallel()
	for _, k := range kinds {
		t.Run(string(k), func(t *testing.T) {
			t.Parallel()
			test(boot(t, k))
		})
	}
}

// subtest runs a subtest, and then removes its containers and its agent from the machine.
func (m machine) subtest(name string, test func(machine)) {
	m.t.Run(name, func(t *testing.T) {
		m := machine{m.Machine, t, m.kind}
		t.Cleanup(func() {
			m.explain()
			m.do("clean")
		})
		test(m)
	})
}

// explain logs the state of the containers and of the agent if the test has failed.
func (m machine) explain() {
	if m.t.Failed() {
		printed, _ := m.try("{ $engine ps -a; $engine logs --tail 4 $container; journalctl -b -n 4 -o cat -u repliagent; } 2>&1 | cut -c -300")
		m.t.Logf("%s:\n%s", m.Name, printed)
	}
}

// try runs a script with the commands of testdata/server.sh, and returns its output and its exit code.
func (m machine) try(script string) (printed string, exit int) {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(m.t.Context()), 8*time.Minute)
	defer cancel()
	command := m.Command(ctx, `exec bash -euc "$SCRIPT"`)
	command.Env = append(command.Env, "SHARED="+site.network.Shared(), "ADDRESS="+m.Address, "KIND="+string(m.kind), "SCRIPT=. $SHARED/server.sh; cd /\n"+script)
	command.WaitDelay = time.Second
	output, _ := command.CombinedOutput()
	return strings.TrimSpace(string(output)), command.ProcessState.ExitCode()
}

// do runs a script that must succeed.
func (m machine) do(script string) string {
	m.t.Helper()
	printed, exit := m.try(script)
	if exit != 0 {
		m.t.Fatalf("%s: %s: want the exit code 0; got %d:\n%s", m.Name, script, exit, printed)
	}
	return printed
}

// want checks what a script prints.
func (m machine) want(script, want string) {
	m.t.Helper()
	if got, _ := m.try(script); got != want {
		m.t.Errorf("%s: %s: want %q; got %q", m.Name, script, want, got)
	}
}

// wantExit checks the exit code of a script, and returns its output. It logs the output in any case.
func (m machine) wantExit(script string, want ...int) string {
	m.t.Helper()
	printed, exit := m.try(script)
	if !slices.Contains(want, exit) {
		m.t.Errorf("%s: want an exit code of %v; got %d:\n%s", script, want, exit, printed)
	} else {
		m.t.Logf("$ %s\n%s", script, printed)
	}
	return printed
}

// awaitReboot boots the machine again when it has shut down.
func (m machine) awaitReboot() {
	m.t.Helper()
	ctx, cancel := context.WithTimeout(m.t.Context(), time.Duration(patient))
	defer cancel()
	must(m.t, m.AwaitReboot(ctx))
}

// cluster is a cluster of the control plane.
type cluster struct {
	core machine
	name string
}

const allowAll = "--allow restart,upgrade,upgrade_series,patch,reboot"

// join makes machines the nodes of a new cluster, with one command on each, and waits until they are healthy.
func join(flags string, machines ...machine) cluster {
	t := machines[0].t
	t.Helper()
	c := cluster{core(t), fmt.Sprint("shop-", site.clusters.Add(1))}
	command := regexp.MustCompile(`(?m)^\S+ repliagent join .*`).FindString(c.core.do("replictl node invite -c " + c.name))
	for _, m := range machines {
		m.do(command + " " + flags)
		t.Cleanup(func() { // or the machine's next node would share it with this one
			m.do("systemctl stop repliagent")
			c.core.try("within 20 replictl node forget " + m.Name + " -c " + c.name)
		})
	}
	patient.For(t, "healthy nodes", func() error {
		if list := c.core.do("sleep 0.2; replictl node list -c " + c.name); strings.Count(list, " HEALTHY") != len(machines) {
			return errors.New(list)
		}
		return nil
	})
	return c
}

// joinAlone joins a server without replicas. For PostgreSQL, it first creates the driver's user.
func (m machine) joinAlone(flags string) cluster {
	m.t.Helper()
	login := m.do(`[[ $IMAGE == postgres* ]] || exit 0
		sql "create role replicante login password 'pw' in role pg_read_all_stats, pg_read_all_settings"
		echo pw >/root/pw
		echo --user replicante --password-file /root/pw`)
	return join(flags+" --primary in_place "+login, m)
}

func (c cluster) read(into any, arguments string) {
	c.core.t.Helper()
	must(c.core.t, json.Unmarshal([]byte(c.core.do("replictl "+arguments+" -o json 2>/dev/null")), into))
}

func (c cluster) startCommand(playbook string) string {
	return "replictl run start " + playbook + " -c " + c.name + " --yes -p first_settle=1s -p settle=1s"
}

// start starts a run, and returns its ID.
func (c cluster) start(playbook string) string {
	c.core.t.Helper()
	return c.core.do(c.startCommand(playbook) + " -o name 2>/run/" + c.name + " || { cat /run/" + c.name + "; exit 1; }")
}

// The exit codes of replictl.
const (
	done    = 0
	refused = 1
	failed  = 3
)

// await waits for the end of a run, and checks the exit code.
func (c cluster) await(run string, want ...int) {
	c.core.t.Helper()
	c.core.wantExit("replictl run watch "+run+" --wait-timeout 5m", want...)
}

// run runs a playbook to its end, and checks the exit code.
func (c cluster) run(playbook string, want ...int) {
	c.core.t.Helper()
	c.core.wantExit(c.startCommand(playbook)+" --wait --wait-timeout 2m", want...)
}

// wantRefusal checks that a run is refused, or fails, before it has stopped a Redis or PostgreSQL server.
func (c cluster) wantRefusal(playbook string, machines ...machine) {
	c.core.t.Helper()
	var before []string
	for _, m := range machines {
		before = append(before, m.do("process"))
	}
	c.run(playbook, refused, failed)
	for i, m := range machines {
		m.want("process", before[i])
	}
}

// wantPlanRefused checks that the plan of builtin.restart is refused with one of the codes.
func (c cluster) wantPlanRefused(codes ...string) {
	c.core.t.Helper()
	var plan record.Plan
	must(c.core.t, json.Unmarshal([]byte(c.core.wantExit("replictl plan builtin.restart -c "+c.name+" -o json 2>/dev/null", refused)), &plan))
	if plan.Error == nil || !slices.Contains(codes, plan.Error.Code) {
		c.core.t.Errorf("want the plan refused with one of %v; got %+v", codes, plan.Error)
	}
}

func (c cluster) nodes(run string) (nodes []record.RunNode) {
	c.core.t.Helper()
	c.read(&nodes, "run nodes "+run)
	return nodes
}

// awaitStatus waits until the only node has a status.
func (c cluster) awaitStatus(status string) {
	c.core.t.Helper()
	patient.For(c.core.t, "a node that is "+status, func() error {
		if list := c.core.do("sleep 0.2; replictl node list -c " + c.name); !strings.Contains(list, " "+status) {
			return errors.New(list)
		}
		return nil
	})
}
