//go:build outside

package redis

import (
	"errors"
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/replicante-io/playbooks/record"
	"github.com/replicante-io/playbooks/tests/drivertest"
	"github.com/replicante-io/playbooks/tests/testenv"
	"github.com/replicante-io/playbooks/tests/wait"
	"github.com/replicante-io/playbooks/tests/walkthrough"
)

// plays runs the Ansible play from docs/holds.md on Redis with Sentinel. Every host is this machine, with a separate agent config file,
// so a play holds only its host's node.
type plays struct {
	*drivertest.Fleet
	redis    *lab
	program  string
	text     string
	env      []string
	restarts *atomic.Int32
}

func startPlays(t *testing.T) plays {
	return playsOn(t, replicated(drivertest.NewLab(t), testenv.Redis(t), "", `save ""`, `save ""`, `save ""`).watch())
}

func playsOn(t *testing.T, servers *lab) plays {
	p := plays{redis: servers, program: testenv.Program(t, "ansible", "ansible-playbook"), restarts: new(atomic.Int32)}
	l := servers.Lab
	p.Fleet = l.Attach()
	p.AwaitHealthy()
	blocks, err := walkthrough.Blocks("holds.md")
	l.Must(err)
	p.text = blocks[slices.IndexFunc(blocks, func(b walkthrough.Block) bool { return b.Section == "In Ansible" })].Text

	manager := httptest.NewServer(http.HandlerFunc(p.restart))
	t.Cleanup(manager.Close)
	self, err := os.Executable()
	l.Must(err)
	here, err := os.Getwd()
	l.Must(err)
	l.WriteFile("boot", "first")
	inventory := l.WriteFile("hosts", fmt.Sprintf(`[cluster_orders]
redis-[1:3]
[all:vars]
replicante_hold_config=%s/agent-test-{{ inventory_hostname }}.yaml
replicante_hold_machine=False
ansible_host=127.0.0.1
ansible_ssh_executable=%s/testdata/ansible/ssh
ansible_python_interpreter=/usr/bin/python3
ansible_become=false
test_program=%s
manager=%s
`, p.Dir, here, self, manager.URL))
	p.env = append(os.Environ(), "LAB="+l.Dir, "PATH="+p.Programs+":"+os.Getenv("PATH"), "REPLIAGENT_REPLICAS="+strings.Join(p.Servers(), ","),
		"ANSIBLE_ROLES_PATH="+here+"/../../../../deploy/ansible/roles:"+here+"/testdata/ansible/roles", "ANSIBLE_INVENTORY="+inventory,
		"ANSIBLE_HOME="+l.Dir, "ANSIBLE_PIPELINING=1", "ANSIBLE_GATHERING=explicit", "PYTHONDONTWRITEBYTECODE=1", "LC_ALL=C.UTF-8")
	return p
}

// restart restarts a server on behalf of a play. It fails the test if the servers' INFO shows that the restart is unsafe.
func (p plays) restart(w http.ResponseWriter, r *http.Request) {
	s := p.Server(filepath.Base(r.URL.Path))
	for i, other := range p.redis.servers {
		info := p.redis.clients[i].Info(r.Context(), "replication").Val()
		primary := strings.Contains(info, "role:master")
		if other == s && primary || other != s && !primary && !strings.Contains(info, "master_link_status:up") {
			p.T.Errorf("want only a replica restarted, beside servers that are healthy; got %s restarted while %s says %q", s.Name, other.Name, info)
		}
	}
	p.restarts.Add(1)
	err := s.Stop()
	if strings.HasPrefix(r.URL.Path, "/reboot/") {
		p.Agents[s.Name].Kill()
		err = errors.Join(err, p.Agents[s.Name].Start(p.T.Context()), os.WriteFile(filepath.Join(p.Lab.Dir, "boot"), []byte("second"), 0o644))
	}
	if err := errors.Join(err, s.Start()); err != nil {
		http.Error(w, err.Error(), http.StatusInternalServerError)
	}
}

// start writes a play to a file and starts it. The returned function waits for the play, and checks its exit code and output.
func (p plays) start(file, text string, args ...string) (ends func(code int, words ...string) string) {
	cmd := exec.CommandContext(p.T.Context(), p.program, append([]string{p.Lab.WriteFile(file, text), "-e", "replicante_hold_timeout=300"}, args...)...)
	var printed strings.Builder
	cmd.Env, cmd.Stdout, cmd.Stderr = p.env, &printed, &printed
	p.Must(cmd.Start())
	return func(code int, words ...string) string {
		p.T.Helper()
		_ = cmd.Wait() // the exit code is checked below
		got := printed.String()
		if cmd.ProcessState.ExitCode() != code || slices.ContainsFunc(words, func(w string) bool { return !strings.Contains(got, w) }) {
			p.T.Fatalf("%s %v: want exit code %d and %q; got %d:\n%s", file, args, code, words, cmd.ProcessState.ExitCode(), got)
		}
		p.T.Logf("%s %v:\n%s", file, args, got)
		return got
	}
}

func (p plays) holds() (all []record.Run) {
	p.Read(&all, "run", "list", "--playbook", record.HoldPlaybook)
	return all
}

// wantHeld checks that exactly these nodes have a hold that has not ended.
func (p plays) wantHeld(want ...string) {
	p.T.Helper()
	var got []string
	for _, run := range p.holds() {
		if !run.State.Final() {
			got = append(got, run.Hold.Node+" "+string(run.Hold.State))
		}
	}
	if !slices.Equal(got, want) {
		p.T.Fatalf("want the holds %q; got %q", want, got)
	}
}

// free runs the first release command in a play's output, and checks that no hold is left.
func (p plays) free(printed string) {
	p.T.Helper()
	release := exec.Command("sh", "-c", regexp.MustCompile(`(?m)repliagent release .*\.yaml$`).FindString(printed))
	release.Env = p.env
	if printed, err := release.CombinedOutput(); err != nil {
		p.T.Fatalf("want the printed command to free the node; got %v: %s", err, printed)
	}
	p.wantHeld()
}

// The exit codes of ansible-playbook.
const (
	playFailed  = 2
	playLostOne = 4
)

func TestAnAnsiblePlayNamesTheHostThatItLeavesHeld(t *testing.T) {
	t.Parallel()
	p := startPlays(t)
	defer p.ShowIfFailed()
	p.Apply("{apiVersion: replicante.io/v1, kind: Cluster, metadata: {name: test}, spec: {nodes_may_hold: true}}")
	const still = " is still held"
	if printed := p.start("patch.yml", p.text, "--limit", "redis-2")(0); strings.Contains(printed, still) {
		t.Errorf("want no warning of a host that is released; got %s", printed)
	}
	for trouble, code := range map[string]int{"end_host": 0, "end_play": 0, "fail": playFailed} {
		printed := p.start("patch.yml", p.text, "--limit", "redis-2", "-e", "trouble="+trouble)(code, "redis-2"+still)
		p.wantHeld("redis-2 GRANTED")
		p.free(printed[strings.LastIndex(printed, still):])
	}
}

func TestAnAnsiblePlayThatRunsTwiceSharesNoHold(t *testing.T) {
	t.Parallel()
	p := startPlays(t)
	defer p.ShowIfFailed()
	p.Apply("{apiVersion: replicante.io/v1, kind: Cluster, metadata: {name: test}, spec: {nodes_may_hold: true}}")
	play := strings.Replace(p.text, "roles: [your_role]", `tasks:
    - shell: until [ -e {{ gate }} ]; do sleep 0.2; done; . {{ gate }}`, 1)
	start := func(gate, host string) func(int, ...string) string {
		return p.start("patch.yml", play, "--limit", host, "-e", "gate="+filepath.Join(p.Lab.Dir, gate))
	}
	await := func(want ...record.HoldState) {
		t.Helper()
		wait.Until(t, fmt.Sprint("the holds are ", want), func() bool {
			var got []record.HoldState
			for _, run := range p.holds() {
				if !run.State.Final() {
					got = append(got, run.Hold.State)
				}
			}
			slices.Sort(got)
			return slices.Equal(got, want)
		})
	}
	first := start("first", "redis-2")
	await(record.HoldGranted)
	second := start("second", "redis-2")
	await(record.HoldGranted, record.HoldWaiting)
	p.Lab.WriteFile("first", "true")
	first(0)
	await(record.HoldGranted)
	p.Lab.WriteFile("second", "false")
	second(playFailed, "patch.yml:1 #2")

	start("first", "redis-3")(playFailed, "This play has left node redis-2 held")
	before := len(p.holds())
	start("first", "redis-2")(0)
	p.wantHeld()
	if after := len(p.holds()); after != before {
		t.Errorf("want a rerun to get the hold of the second play; got %d new ones", after-before)
	}
}

func TestAnsiblePlaysHoldTheirNodes(t *testing.T) {
	t.Parallel()
	p := startPlays(t)
	defer p.ShowIfFailed()
	withSerial := func(line string) string { return strings.Replace(p.text, "serial: 1", line, 1) }

	p.start("patch.yml", p.text)(playFailed, "nodes_may_hold: true")
	p.Apply("{apiVersion: replicante.io/v1, kind: Cluster, metadata: {name: test}, spec: {nodes_may_hold: true}}")
	for _, line := range []string{"", "serial: 2", "serial: 70%", "serial: [1, 2]", "strategy: free"} {
		p.start("patch.yml", withSerial(line), "--forks", "1")(playFailed, "give it serial: 1")
	}
	p.start("patch.yml", withSerial("serial: 34%"), "--check")(0)
	if holds := p.holds(); len(holds) > 0 || p.restarts.Load() > 0 {
		t.Fatalf("want nothing held or restarted by refused and checked plays; got %+v", holds)
	}

	// Both plays have the same name. The second play releases its node in a task, before Ansible would normally run the handlers.
	writer := drivertest.StartWriter(p.redis, 25*time.Millisecond)
	defer writer.Stop()
	up := p.start("up.yml", p.text)
	down := p.start("down.yml", strings.Replace(withSerial("serial: 1\n  order: reverse_inventory"), "post_tasks:", "tasks:", 1), "--tags", "work")
	if both := up(0, "changed=4") + down(0, "changed=4"); !strings.Contains(both, ": waiting: ") || p.restarts.Load() != 6 {
		t.Errorf("want a play to say what it waits for, and 6 restarts; got %d", p.restarts.Load())
	}
	p.wantHeld()

	p.start("patch.yml", p.text, "--limit", "redis-2", "-e", "trouble=fail")(playFailed, "the node stays held", "--limit redis-2")
	p.start("other.yml", p.text, "--limit", "redis-2", "-e", "replicante_hold_timeout=12")(playFailed, "--timeout has passed", "patch.yml:1", "replictl node release redis-2")
	p.start("patch.yml", p.text)(playFailed, "This play has left node redis-2 held")
	p.wantHeld("redis-2 GRANTED")
	before := len(p.holds())
	p.start("patch.yml", p.text, "--limit", "redis-2", "-e", "trouble=reboot")(0, "changed=4")
	p.wantHeld()
	if after := len(p.holds()); after != before {
		t.Errorf("want a repeated play to get its hold back; got %d new ones", after-before)
	}

	printed := p.start("patch.yml", p.text, "-e", "trouble=unreachable")(playLostOne, "No route to host", "The node may be held")
	p.wantHeld("redis-1 GRANTED")
	p.Must(os.Remove(filepath.Join(p.Lab.Dir, "unreachable")))
	p.free(printed)
	p.start("patch.yml", p.text, "--limit", "redis-1", "--start-at-task", "Fail")(0, "this holder has no hold", "changed=0")

	writer.Stop()
	stored, err := p.redis.Written(t.Context())
	p.Must(err)
	if lost := writer.Lost(stored, func(time.Time) bool { return false }); len(lost) > 0 || writer.Count() == 0 {
		t.Errorf("want writes, and none lost; got %d of %d lost", len(lost), writer.Count())
	}
}
