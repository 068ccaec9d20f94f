//go:build integration

package identity

import (
	"fmt"
	"io/fs"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/replicante-io/playbooks/tests/robustness/cluster"
	"github.com/replicante-io/playbooks/tests/testenv"
	"github.com/replicante-io/playbooks/tests/wait"
	"github.com/replicante-io/playbooks/tests/walkthrough"
)

// restart is a playbook for the action in the example of repliagent.yaml.
const restart = `
apiVersion: replicante.io/v1
kind: Playbook
metadata: {name: restart}
spec:
  stages: [{name: restart, steps: [{name: restart, action: restart-redis, wait_for: restart}]}]
`

// This test follows the guide for an installation by hand from empty machines to a first run. It installs three etcd members, three replicas
// and MongoDB, all with TLS and authentication. One node joins with an invitation, and three have config files of their own.
// The test then follows the security pages.
func TestTheDocumentedInstallationWithHighAvailability(t *testing.T) {
	t.Parallel()
	s := newSite(t, 0)
	s.mongo()
	s.follow(s.steps("install/by-hand.md")...)

	nodes, example := []string{"redis-1", "redis-2", "redis-3"}, s.read("../../../deploy/examples/repliagent.yaml")
	for _, node := range nodes {
		s.write(node, "/etc/replicante/repliagent.yaml", s.translate(node, strings.NewReplacer("redis-1", node, ", user: redis", "").Replace(example)))
		s.write(node, "/etc/replicante/admin.pw", "secret")
		for _, step := range s.steps("install/join.md") {
			s.follow(step.Replace("redis-1", node))
		}
	}
	s.shell(walkthrough.Admin, "test $(replictl node list | grep -cw HEALTHY) = 3")
	s.write(walkthrough.Admin, "restart.yaml", restart)
	s.run(walkthrough.Admin, walkthrough.Step{Block: walkthrough.Block{Text: "replictl apply -f restart.yaml; replictl run start restart --yes --wait"},
		Shown: "…\nrun … DONE after …: 3 DONE\n"})
	s.restartedOnce(nodes...)
	s.join(walkthrough.Admin)
	s.refusesStrangers()

	s.follow(s.steps("security.md")...)
	if readable := s.shell(walkthrough.Admin, "find token alice.token nightly.token -perm /077"); readable != "" {
		t.Errorf("want tokens that only their owner can read; got %s", readable)
	}
}

// This test follows the guide for growing to three replicas by hand. tests/robustness/quickstart grows with replicore apply.
func TestOneControlMachineGrowsToThreeReplicasAndNoNodeJoinsAgain(t *testing.T) {
	t.Parallel()
	s := newSite(t, 20)
	s.mongo()
	s.shell("core-1", "replicore init --host core-1.example --dir /etc/replicante")
	alone := s.launch("core-1", "replicore", "server --config /etc/replicante/replicore.yaml")
	s.join("core-1")
	s.shell("core-1", "replictl node hold db-1 -c orders --reason new-disk")
	s.shell("core-1", "replictl freeze create sales -c orders --for 1h --reason peak-sales")
	certificate := s.read(s.path("db-1", "/etc/replicante/tls/node.crt"))

	grow, available := s.steps("install/grow.md"), s.steps("install/by-hand.md")
	grow = slices.DeleteFunc(grow, func(step walkthrough.Step) bool { return step.Section != "With your own etcd or PKI" })
	alone.Kill()
	for i := range grow {
		grow[i] = grow[i].Replace("/var/lib/replicante/core.db", "/etc/replicante/core.db") // init was given --dir
	}
	section := func(title string) int {
		return slices.IndexFunc(available, func(step walkthrough.Step) bool { return strings.HasSuffix(step.Section, title) })
	}
	start := section("Start replicore")
	s.follow(slices.Concat(grow[:2], available[1:start], grow[2:3], available[start:section("Log in")], grow[3:])...)
	s.shell("core-1", "replictl node list -c orders | grep -w HEALTHY")
	for command, want := range map[string]string{"freeze list": "peak-sales", "node get db-1 -c orders": "new-disk", "audit": "invit"} {
		if got := s.shell("core-1", "replictl "+command); !strings.Contains(got, want) {
			t.Errorf("want %q in %s; got\n%s", want, command, got)
		}
	}
	s.shell("core-1", "replictl node release db-1 -c orders")
	if s.read(s.path("db-1", "/etc/replicante/tls/node.crt")) != certificate {
		t.Error("want the node's certificate unchanged")
	}

	// All members of this test share one machine. The agent's line goes when it has discovered the other replicas.
	wait.For(t, "the answer of doctor", func() error {
		printed, _ := s.try("core-1", "replictl doctor")
		if strings.Count(printed, "cannot spare localhost\n") != 3 || strings.Contains(printed, "only one server") || strings.Contains(printed, "agents not checked") {
			return fmt.Errorf("want gaps for replicore, etcd and MongoDB, and none for the agent; got\n%s", printed)
		}
		return nil
	})

	// The agent restarts while the only replica of its file is down.
	s.shell("db-1", `grep core-2.example $(find /etc/replicante -name replicas.json) </dev/null`)
	s.running["db-1"].Kill()
	s.running["core-1"].Kill()
	s.write("db-1", "repliagent.log", "")
	s.launch("db-1", "repliagent", "--config /etc/replicante/repliagent.yaml")
	s.shell("db-1", "grep 'node registered' repliagent.log")

	// Going back must count as a restore, although the backup has every commit that its own leader has made.
	s.running["core-2"].Kill()
	s.running["core-3"].Kill()
	s.shell("core-1", "cp -a before-growing/* /etc/replicante/")
	s.launch("core-1", "replicore", "server --config /etc/replicante/replicore.yaml")
	s.shell("core-1", "grep 'open runs pause' replicore.log")
	s.shell("core-1", "replictl freeze get sales")
}

// join creates an invitation on the given machine. The node db-1 then joins with that invitation.
func (s *site) join(inviter string) {
	s.t.Helper()
	line := s.shell(inviter, "replictl node invite -c orders 2>/dev/null")
	s.shell("db-1", strings.TrimSpace(line)+" --node db-1 --driver none --dir /etc/replicante")
	s.launch("db-1", "repliagent", "--config /etc/replicante/repliagent.yaml")
	s.run(inviter, walkthrough.Step{Block: walkthrough.Block{Text: "replictl node list -c orders"}, Shown: "…\ndb-1 HEALTHY…\n…\n"})
}

// shell runs a script on a machine until it succeeds, and returns what it prints.
func (s *site) shell(machine, script string) (printed string) {
	s.t.Helper()
	wait.For(s.t, script, func() (err error) {
		printed, err = s.try(machine, script)
		return err
	})
	return printed
}

func (s *site) try(machine, script string) (string, error) {
	command := exec.CommandContext(s.t.Context(), "bash", "-ec", standIns+s.translate(machine, script))
	command.Dir = s.path(machine, "")
	command.Env = []string{"HOME=" + command.Dir, "PATH=" + s.programs + ":" + os.Getenv("PATH")}
	output, err := command.CombinedOutput()
	printed := strings.NewReplacer(command.Dir, "/root", filepath.Join(s.dir, machine), "").Replace(s.names.Replace(string(output)))
	if err != nil {
		return printed, fmt.Errorf("%w\n%s", err, printed)
	}
	return printed, nil
}

// A node joins a replica that uses SQLite and an etcd without users. The test then follows the guide that adds users.
func TestUsersAreAddedToTheEtcdOfARunningInstallation(t *testing.T) {
	t.Parallel()
	s := newSite(t, 10)
	s.launch("core-1", "etcd", "--data-dir /var/lib/etcd --listen-peer-urls http://127.0.0.1:2380 "+
		"--listen-client-urls http://127.0.0.1:2379 --advertise-client-urls http://127.0.0.1:2379")
	s.shell("core-1", "replicore init --host core-1.example --dir /etc/replicante")
	s.shell("core-1", `echo 'etcd: {endpoints: ["http://127.0.0.1:2379"]}' >> /etc/replicante/replicore.yaml`)
	s.shell("core-1", "replicore store adopt-etcd --config /etc/replicante/replicore.yaml")
	s.launch("core-1", "replicore", "server --config /etc/replicante/replicore.yaml")
	s.join("core-1")

	s.follow(s.steps("security/etcd-users.md")...)
}

// site simulates each machine of a guide with a directory and a loopback address. Packages, systemd and Redis are faked.
// tests/packages and tests/robustness/lab follow the same guides without fakes.
type site struct {
	t         *testing.T
	programs  string
	dir       string
	addresses *strings.Replacer           // maps host name prefixes to address prefixes
	names     *strings.Replacer           // from an address to its host name
	store     string                      // URL of MongoDB
	running   map[string]*cluster.Process // the latest program of each machine
}

// newSite makes a site. Sites that run at the same time need subnets that are at least 10 apart.
func newSite(t *testing.T, subnet int) *site {
	t.Helper()
	s := &site{t: t, programs: testenv.Programs(t), dir: t.TempDir(), running: map[string]*cluster.Process{}}
	s.prepare(walkthrough.Admin)
	var addresses, names []string
	for i, kind := range []string{"etcd", "core", "redis", "db"} {
		network := fmt.Sprintf("127.%d.%d.", 1+os.Getpid()%250, subnet+i+1)
		addresses = append(addresses, kind+"-", network)
		for _, n := range []string{"1", "2", "3"} {
			names = append(names, network+n, kind+"-"+n+".example")
			s.prepare(kind + "-" + n)
		}
	}
	s.addresses, s.names = strings.NewReplacer(addresses...), strings.NewReplacer(names...)
	return s
}

// prepare creates the directories and files that the packages would install on a machine.
func (s *site) prepare(machine string) {
	s.t.Helper()
	for _, dir := range []string{"", "/etc/default", "/etc/replicante", "/usr/local/sbin", "/var/lib/replicante"} {
		if err := os.MkdirAll(s.path(machine, dir), 0o700); err != nil {
			s.t.Fatal(err)
		}
	}
	restarts := s.path(machine, "restarts")
	s.write(machine, "restarts", "")
	s.write(machine, "/usr/bin/systemctl", "#!/bin/sh\necho \"$*\" >>"+restarts+"\n")
	s.write(machine, "/usr/local/sbin/redis-probe", `#!/bin/sh
echo '{"status": "HEALTHY", "role": "PRIMARY", "store_version": "7.0.15", "start_id": "start '$(wc -l <`+restarts+`)'"}'
`)
}

func (s *site) steps(page string) []walkthrough.Step {
	s.t.Helper()
	steps, err := walkthrough.Steps(page)
	if err != nil {
		s.t.Fatal(err)
	}
	return steps
}

func (s *site) read(path string) string {
	s.t.Helper()
	text, err := os.ReadFile(path)
	if err != nil {
		s.t.Fatal(err)
	}
	return string(text)
}

// path returns the local path of a machine's file. A relative name is resolved in the machine's home directory.
func (s *site) path(machine, file string) string {
	if strings.HasPrefix(file, "/") {
		return filepath.Join(s.dir, machine, file)
	}
	return filepath.Join(s.dir, machine, "home", file)
}

func (s *site) write(machine, file, text string) {
	s.t.Helper()
	path := s.path(machine, file)
	mode := fs.FileMode(0o600)
	if strings.HasPrefix(text, "#!") {
		mode = 0o700
	}
	if err := os.MkdirAll(filepath.Dir(path), 0o700); err != nil {
		s.t.Fatal(err)
	}
	if err := os.WriteFile(path, []byte(text), mode); err != nil {
		s.t.Fatal(err)
	}
}

var (
	hosts    = regexp.MustCompile(`\b(etcd|core|redis|db)-([0-9]|\$[Nn])\.example`)
	places   = regexp.MustCompile(`([ \[]|sqlite://)(/(?:etc|usr|var)/)`)
	storeURL = regexp.MustCompile(`mongodb://[^"]*`)
)

// translate rewrites the paths and addresses in a guide's text for one simulated machine.
func (s *site) translate(machine, text string) string {
	text = walkthrough.CopyLocally(places.ReplaceAllString(text, "${1}"+filepath.Join(s.dir, machine)+"${2}"), s.path)
	text = strings.NewReplacer(
		"0.0.0.0", machine+".example",
		"127.0.0.1", machine+".example",
		"--host etcd-", "--host 127.0.0.1 --host etcd-", // etcd checks a peer's certificate against the source address
		"runuser -u replicore -- ", "",
	).Replace(text)
	text = hosts.ReplaceAllStringFunc(text, func(host string) string { return s.addresses.Replace(strings.TrimSuffix(host, ".example")) })
	return storeURL.ReplaceAllLiteralString(text, s.store)
}

// standIns replaces system commands with no-ops, so that a step cannot change the test host.
const standIns = "apt-get() { :; }; systemctl() { :; }; systemd-tmpfiles() { :; }; chown() { :; }\n"

// follow runs each step on its machines, and compares what it prints with the page.
func (s *site) follow(steps ...walkthrough.Step) {
	s.t.Helper()
	for _, step := range steps {
		for _, machine := range step.Machines {
			s.run(machine, step.On(machine))
			s.startUnits(machine, step)
		}
	}
}

func (s *site) run(machine string, step walkthrough.Step) {
	s.t.Helper()
	shown := regexp.MustCompile(step.Pattern())
	try := func() error {
		printed, err := s.try(machine, step.Text)
		if err != nil {
			return err
		}
		if !shown.MatchString(printed) {
			return fmt.Errorf("it printed:\n%s\nThe page shows:\n%s", printed, step.Shown)
		}
		return nil
	}
	if step.IsCheck() {
		wait.For(s.t, step.Place+" on "+machine, try)
	} else if err := try(); err != nil {
		s.t.Fatalf("%s on %s: %v", step.Place, machine, err)
	}
}

// startUnits starts the programs that a step has told systemd to start.
func (s *site) startUnits(machine string, step walkthrough.Step) {
	s.t.Helper()
	commands := step.Commands()
	starts := func(unit string) bool {
		return slices.Contains(commands, "systemctl enable --now "+unit) || slices.Contains(commands, "systemctl restart "+unit)
	}
	switch {
	case starts("replicore"):
		s.launch(machine, "replicore", "server --config /etc/replicante/replicore.yaml")
	case starts("repliagent"):
		s.launch(machine, "repliagent", "--config /etc/replicante/repliagent.yaml --data-dir /var/lib/replicante-agent")
	case starts("etcd"):
		s.launch(machine, "etcd", "--config-file /etc/etcd/etcd.yaml")
	}
}

// launch starts a program that runs until the test ends.
func (s *site) launch(machine, program, args string) *cluster.Process {
	s.t.Helper()
	process, err := cluster.StartProcess(s.path(machine, program+".log"), []string{"HOME=" + s.path(machine, "")},
		filepath.Join(s.programs, program), strings.Fields(s.translate(machine, args))...)
	if err != nil {
		s.t.Fatal(err)
	}
	s.t.Cleanup(func() {
		process.Kill()
		if s.t.Failed() {
			s.t.Logf("%s on %s printed at the end:\n%s", program, machine, process.LogTail())
		}
	})
	s.running[machine] = process
	return process
}

func (s *site) restartedOnce(nodes ...string) {
	s.t.Helper()
	for _, node := range nodes {
		if restarts := s.read(s.path(node, "restarts")); restarts != "restart redis-server\n" {
			s.t.Errorf("%s: %q", node, restarts)
		}
	}
}

// refusesStrangers checks that a caller without a token can read only a replica's health endpoint.
func (s *site) refusesStrangers() {
	s.t.Helper()
	stranger := cluster.AuthorityIn(s.path("core-1", "/var/lib/replicante/tls"))
	for path, want := range map[string]int{"/healthz": http.StatusOK, "/api/v1/runs": http.StatusUnauthorized, "/api/v1/whoami": http.StatusUnauthorized} {
		if got, err := status(stranger.Client(""), s.translate("core-1", "https://core-1.example:16016")+path); got != want {
			s.t.Errorf("without a token %s answers %d, %v", path, got, err)
		}
	}
}

// mongo starts MongoDB with its own certificate authority.
func (s *site) mongo() {
	s.t.Helper()
	dir := s.t.TempDir()
	authority, err := cluster.NewAuthority(s.t.Context(), s.programs, filepath.Join(dir, "ca"), "db")
	if err != nil {
		s.t.Fatal(err)
	}
	if _, err := authority.Issue(s.t.Context(), "db-1"); err != nil {
		s.t.Fatal(err)
	}
	certificate, key := authority.Pair("db-1")
	set, err := cluster.StartSecureReplicaSet(testenv.Mongod(s.t), dir, cluster.TLSFiles{Certificate: certificate, Key: key}, "replicante", "replicante", "secret")
	if set != nil {
		s.t.Cleanup(set.Stop)
	}
	if err != nil {
		s.t.Fatal(err)
	}
	s.store = set.URL
	s.write(walkthrough.Admin, "mongo-ca.crt", s.read(authority.Roots()))
}
