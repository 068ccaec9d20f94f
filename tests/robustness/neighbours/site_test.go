//go:build outside

package neighbours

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
	"github.com/replicante-io/playbooks/tests/drivertest"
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

// The exit codes of replictl.
const (
	done    = 0
	refused = 1
	leftOut = 7
)

// site has the network and the control plane that all tests share. Each test has its own machines and clusters.
var site struct {
	sync.Mutex
	network  *lab.Lab
	core     *lab.Machine
	machines atomic.Int32
}

// machine is a machine as one test uses it.
type machine struct {
	*lab.Machine
	t *testing.T
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// controlPlane returns the machine of the control plane. The first call boots it.
func controlPlane(t *testing.T) machine {
	root := testenv.MachineRoot(t, "../../../tools/machine", "containers")
	site.Lock()
	defer site.Unlock()
	if site.network == nil {
		network, err := lab.New(t.Context(), root, testenv.Programs(t), map[string]string{"registry.test": "127.0.0.1"})
		must(t, err)
		must(t, exec.CommandContext(t.Context(), "cp", "-r", "../../../deploy", "testdata/machine.sh", "../containers/testdata/server.sh",
			"../../systemd/testdata/root/publish.sh", network.Shared()).Run())
		network.DiskSize, network.Engines = 4<<30, true
		site.network = network
		m := powerOn(t, "core")
		m.do("replicore init --host $ADDRESS")
		site.core = m.Machine
	}
	if site.core == nil {
		t.Fatal("want a control plane; an earlier test could not start it")
	}
	return machine{site.core, t}
}

func powerOn(t *testing.T, name string) machine {
	added, err := site.network.Add(t.Context(), name, fmt.Sprint("10.77.1.", site.machines.Add(1)))
	must(t, err)
	must(t, added.PowerOn(context.WithoutCancel(t.Context())))
	m := machine{added, t}
	m.do("engine=none set_up")
	return m
}

// boot returns a machine without servers, which runs until the test ends.
func boot(t *testing.T, name string) machine {
	m := powerOn(t, name)
	t.Cleanup(func() {
		if t.Failed() {
			printed, _ := m.try("journalctl -n 12 -o cat -u 'repliagent*' | cut -c -300")
			t.Logf("%s:\n%s", name, printed)
		}
		_ = m.Discard(context.WithoutCancel(t.Context()))
	})
	return m
}

// try runs a script with the commands of testdata/machine.sh, and returns its output and its exit code.
func (m machine) try(script string) (printed string, exit int) {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(m.t.Context()), 10*time.Minute)
	defer cancel()
	command := m.Command(ctx, `exec bash -euc "$SCRIPT"`)
	command.Env = append(command.Env, "SHARED="+site.network.Shared(), "ADDRESS="+m.Address, "KIND=compose", "SCRIPT=. $SHARED/machine.sh; cd /\n"+script)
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

// says checks the exit code of a script, and that its output has the texts, however its lines are broken.
func (m machine) says(script string, exit int, texts ...string) {
	m.t.Helper()
	printed, got := m.try(script)
	m.t.Logf("%s$ %s\n%s", m.Name, script, printed)
	line := strings.Join(strings.Fields(printed), " ")
	if got != exit || slices.ContainsFunc(texts, func(text string) bool { return !strings.Contains(line, text) }) {
		m.t.Errorf("want the exit code %d and %q; got %d and the output above", exit, texts, got)
	}
}

// join makes one server of each machine a node of a cluster, and waits until the whole cluster is healthy.
func (m machine) join(cluster, flags string, machines ...machine) {
	m.t.Helper()
	invitation := m.do("replictl node invite -c " + cluster)
	// Older versions know only the flag for the token.
	command := "repliagent join https://" + m.Address + ":16016 --token " + regexp.MustCompile(`rpl_\S+`).FindString(invitation)
	for _, node := range machines {
		node.do(command + " " + flags)
	}
	m.await(cluster, "healthy nodes", func(n record.Node) bool { return n.Status == "HEALTHY" })
}

// await waits until a cluster has nodes, and all of them meet a condition.
func (m machine) await(cluster, what string, met func(record.Node) bool) {
	m.t.Helper()
	patient.For(m.t, what, func() error {
		var nodes []record.Node
		list := "replictl node list -c " + cluster
		must(m.t, json.Unmarshal([]byte(m.do("sleep 0.5; "+list+" -o json 2>/dev/null")), &nodes))
		if len(nodes) == 0 || slices.ContainsFunc(nodes, func(n record.Node) bool { return !met(n) }) {
			return errors.New(m.do(list))
		}
		return nil
	})
}

// paired is the condition that a node knows its neighbour, and no longer takes it for a server that has not joined.
func paired(n record.Node) bool {
	return len(n.Neighbours()) == 1 && !slices.ContainsFunc(n.Upkeep.AllCaveats(), func(c record.Caveat) bool { return strings.Contains(c.Message, "has not joined") })
}

func start(playbook, cluster string) string {
	return "replictl run start " + playbook + " -c " + cluster + " --yes -p first_settle=1s -p settle=1s --wait --wait-timeout 8m"
}

// rebootsOnce checks that each machine reboots once during the work, which must not use them.
func rebootsOnce(work func(), machines ...machine) {
	t := machines[0].t
	t.Helper()
	ctx, cancel := context.WithCancel(t.Context())
	var booting sync.WaitGroup
	boots := make([]atomic.Int32, len(machines))
	for i, m := range machines {
		booting.Go(func() {
			for m.AwaitReboot(ctx) == nil {
				boots[i].Add(1)
			}
		})
	}
	defer booting.Wait()
	defer cancel()
	work()
	for i, m := range machines {
		patient.Until(t, m.Name+" has rebooted", func() bool { return boots[i].Load() > 0 || t.Failed() })
		if count := boots[i].Load(); count != 1 {
			t.Errorf("want one reboot of %s; got %d", m.Name, count)
		}
	}
}

// grants returns the holds of a cluster that have been granted.
func (m machine) grants(cluster string) (holds []record.Run) {
	m.t.Helper()
	must(m.t, json.Unmarshal([]byte(m.do("replictl run list -o json -c "+cluster+" --playbook "+record.HoldPlaybook+" 2>/dev/null")), &holds))
	return slices.DeleteFunc(holds, func(r record.Run) bool { return r.Hold.GrantedTS == nil })
}

// wantHeld checks that each machine's node in a cluster was held when the machine last installed a package or shut down, and is released.
func (m machine) wantHeld(cluster string, machines ...machine) {
	m.t.Helper()
	holds := m.grants(cluster)
	for _, on := range machines {
		at, err := time.Parse(time.RFC3339Nano, on.do("cat /var/disturbed"))
		must(m.t, err)
		if !slices.ContainsFunc(holds, func(r record.Run) bool {
			h := r.Hold
			return strings.HasPrefix(h.Node, on.Name) && h.GrantedTS.Before(at) && h.Is(record.HoldReleased) && h.ExpiresTS.Add(-record.HoldReturnTimeout).After(at)
		}) {
			m.t.Errorf("want a node of %s on %s held at %s; got\n%s", cluster, on.Name, at, m.do("replictl run list -c "+cluster))
		}
	}
}

// whileWriting fails the test if an acknowledged write is missing after the work.
func whileWriting(t *testing.T, write func(context.Context, int) error, written func() ([]int, error), work func()) {
	t.Helper()
	client := drivertest.StartClient(func(ctx context.Context, n int) error {
		time.Sleep(20 * time.Millisecond) // this sleep only saves processor time
		ctx, cancel := context.WithTimeout(ctx, 10*time.Second)
		defer cancel()
		return write(ctx, n)
	})
	defer client.Stop()
	awaitWrites := func() {
		before := client.Count()
		patient.Until(t, "writes are acknowledged", func() bool { return client.Count() > before+20 })
	}
	awaitWrites()
	work()
	awaitWrites()
	client.Stop()
	stored := map[int]bool{}
	patient.For(t, "the writes can be read", func() error {
		numbers, err := written()
		for _, n := range numbers {
			stored[n] = true
		}
		return err
	})
	if lost := client.Lost(stored, func(time.Time) bool { return false }); len(lost) > 0 {
		t.Errorf("want no acknowledged write lost; got %d of %d: %v", len(lost), client.Count(), lost)
	}
	t.Logf("%d writes were acknowledged, and %d failed; the longest pause was %s", client.Count(), len(client.Errors()), client.LongestPause().Round(time.Millisecond))
}
