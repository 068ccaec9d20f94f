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
	"strings"
	"testing"
	"time"

	"github.com/replicante-io/playbooks/tests/robustness/cluster"
	"github.com/replicante-io/playbooks/tests/testenv"
)

// TestTheDocumentedInstallation follows docs/operations.md from nothing to a run, with the files of deploy/examples: three members of etcd, three
// replicas and three nodes, and MongoDB, all with TLS and users.
func TestTheDocumentedInstallation(t *testing.T) {
	s := newSite(t)
	three := func(do func(i string)) {
		for _, i := range []string{"1", "2", "3"} {
			do(i)
		}
	}

	s.run("admin", "replicore ca init --installation orders --dir ca")
	s.run("admin", "replicore ca init --installation etcd --dir etcd-ca")
	three(func(i string) {
		s.run("admin", "replicore ca issue etcd-"+i+" --host etcd-"+i+".example --dir etcd-ca --out etcd-"+i+" --ttl 8760h")
		for _, file := range []string{"etcd-" + i + ".crt", "etcd-" + i + ".key", "ca.crt"} {
			s.copy("admin", "etcd-"+i+"/"+file, "etcd-"+i, "/etc/etcd/"+file)
		}
		// Only the list of all members is the same for each.
		s.write("etcd-"+i, "/etc/etcd/etcd.yaml", s.example("etcd-1.yaml"), "cluster: etcd-1=https://etcd-1.", "cluster: etcd-1=https://etcd-1.", "etcd-1", "etcd-"+i)
	})
	three(func(i string) { s.launch("etcd-"+i, "etcd --config-file /etc/etcd/etcd.yaml") })

	set, authority := s.mongo()
	three(func(i string) {
		core := "core-" + i
		members := regexp.MustCompile(`mongodb://[^"]*`)
		s.write(core, "/etc/replicante/replicore.yaml", members.ReplaceAllString(s.example(core+".yaml"), set.URL))
		s.write(core, "/etc/replicante/db-ca.crt", s.read(authority.Roots()))
		s.copy("admin", "etcd-ca/root.crt", core, "/etc/replicante/etcd-ca.crt")
		s.copy("admin", "ca/issuing.crt", core, "/etc/replicante/ca/issuing.crt")
		s.copy("admin", "ca/issuing.key", core, "/etc/replicante/ca/issuing.key")
		s.run(core, "runuser -u replicore -- replicore ca issue "+core+" --host "+core+".example --dir /etc/replicante/ca --out /var/lib/replicante/tls")
	})
	s.run("core-1", "replicore etcd init-auth --config /etc/replicante/replicore.yaml --passwords /etc/replicante/etcd --enable")
	for _, other := range []string{"core-2", "core-3"} {
		s.copy("core-1", "/etc/replicante/etcd/replicante", other, "/etc/replicante/etcd/replicante")
	}
	s.run("core-1", "replicore store init --config /etc/replicante/replicore.yaml")
	s.run("core-1", "replicore store check --config /etc/replicante/replicore.yaml")
	three(func(i string) { s.launch("core-"+i, "replicore server --config /etc/replicante/replicore.yaml") })
	three(func(i string) {
		s.retry("core-"+i, "curl --cacert /var/lib/replicante/tls/ca.crt https://core-"+i+".example:16016/readyz", "ready")
	})

	s.run("core-1", "replicore auth bootstrap --config /etc/replicante/replicore.yaml > token")
	s.copy("core-1", "token", "admin", "token")
	s.run("admin", "replictl context set orders --cluster orders --ca-file ca/root.crt "+
		"--server https://core-1.example:16016,https://core-2.example:16016,https://core-3.example:16016 --token-file token")
	s.retry("admin", "replictl auth bind admin --user alice", "")
	s.run("admin", "replictl auth token create laptop --user alice > alice.token")
	s.run("admin", "replictl context set orders --token-file alice.token")

	three(func(i string) {
		node := "redis-" + i
		s.write(node, "/etc/replicante/repliagent.yaml", s.example("repliagent.yaml")+"data_dir: /var/lib/replicante-agent\n", "redis-1", node,
			"/usr/bin/systemctl, restart, redis-server", `/bin/sh, -c, "echo restarted >> `+s.path(node, "restarts")+`"`,
			", user: redis", "", "/usr/local/sbin/redis-probe", s.path(node, "probe"))
		s.write(node, "/etc/replicante/admin.pw", "secret")
		s.write(node, "probe", `#!/bin/sh
echo "{\"status\": \"HEALTHY\", \"start_id\": \"start $(cat `+s.path(node, "restarts")+` 2>/dev/null | wc -l)\"}"
`)
		s.retry("admin", "replictl node enroll-token --cluster orders --node "+node+" > "+node+".token", "")
		s.copy("admin", node+".token", node, node+".token")
		s.run(node, "repliagent enroll --config /etc/replicante/repliagent.yaml --token - < "+node+".token")
		s.launch(node, "repliagent --config /etc/replicante/repliagent.yaml")
	})
	s.retry("admin", "replictl node list", "redis-1", "redis-2", "redis-3")

	playbook := regexp.MustCompile("(?s)```yaml\n(apiVersion.*?)```").FindStringSubmatch(s.guide)
	if playbook == nil {
		t.Fatal("the guide has no playbook")
	}
	s.write("admin", "restart.yaml", playbook[1])
	s.run("admin", "replictl apply -f restart.yaml")
	if printed := s.run("admin", "replictl run start restart --wait"); !strings.Contains(printed, "DONE") {
		t.Errorf("the run ended otherwise:\n%s", printed)
	}
	three(func(i string) {
		if restarts := s.read(s.path("redis-"+i, "restarts")); restarts != "restarted\n" {
			t.Errorf("redis-%s: %q", i, restarts)
		}
	})

	// Who has no token gets no further.
	stranger := cluster.Authority{Dir: s.path("core-1", "/var/lib/replicante/tls")}
	for path, want := range map[string]int{"/healthz": http.StatusOK, "/api/v1/runs": http.StatusUnauthorized, "/api/v1/whoami": http.StatusUnauthorized} {
		if got, err := status(stranger.Client(""), s.translate("core-1", "https://core-1.example:16016")+path); got != want {
			t.Errorf("without a token %s answers %d, %v", path, got, err)
		}
	}
}

// site has a directory and an address for each machine of the guide.
type site struct {
	t        *testing.T
	dir      string
	guide    string
	programs string
	network  int
}

func newSite(t *testing.T) *site {
	t.Helper()
	if err := build(); err != nil {
		t.Fatal(err)
	}
	s := &site{t: t, dir: t.TempDir(), programs: programs, network: 1 + os.Getpid()%250}
	s.guide = s.read("../../../docs/operations.md")
	return s
}

func (s *site) read(path string) string {
	s.t.Helper()
	text, err := os.ReadFile(path)
	if err != nil {
		s.t.Fatal(err)
	}
	return string(text)
}

func (s *site) example(name string) string { return s.read("../../../deploy/examples/" + name) }

// path is where a file of a machine is: one that begins with / is not in the home directory.
func (s *site) path(machine, file string) string {
	if strings.HasPrefix(file, "/") {
		return filepath.Join(s.dir, machine, file)
	}
	return filepath.Join(s.dir, machine, "home", file)
}

var (
	hosts  = regexp.MustCompile(`\b(etcd|core|redis)-([0-9])\.example`)
	places = regexp.MustCompile(`/(etc|var/lib)/(replicante|etcd)`)
)

// translate has a text of the guide mean the directory of a machine, and the addresses of all of them.
func (s *site) translate(machine, text string) string {
	address := func(host string) string {
		parts := hosts.FindStringSubmatch(host)
		return fmt.Sprintf("127.%d.%d.%s", s.network, len(parts[1]), parts[2]) // the names are not of the same length
	}
	text = strings.ReplaceAll(text, "--host ", "--host 127.0.0.1 --host ") // where all connections come from, which etcd compares
	text = places.ReplaceAllStringFunc(text, func(place string) string { return s.path(machine, place) })
	return hosts.ReplaceAllStringFunc(strings.ReplaceAll(text, "0.0.0.0", machine+".example"), address)
}

// write writes a file of a machine, in which it replaces texts first.
func (s *site) write(machine, file, text string, replacements ...string) {
	s.t.Helper()
	path := s.path(machine, file)
	mode := fs.FileMode(0o600)
	if strings.HasPrefix(text, "#!") {
		mode = 0o700
	}
	if err := os.MkdirAll(filepath.Dir(path), 0o700); err != nil {
		s.t.Fatal(err)
	}
	if err := os.WriteFile(path, []byte(s.translate(machine, strings.NewReplacer(replacements...).Replace(text))), mode); err != nil {
		s.t.Fatal(err)
	}
}

func (s *site) copy(from, file, to, as string) {
	s.t.Helper()
	s.write(to, as, s.read(s.path(from, file)))
}

var number = regexp.MustCompile(`-[123]\b`)

// command is one of the guide, which has it for the first machine.
func (s *site) command(machine, text string) *exec.Cmd {
	s.t.Helper()
	if !strings.Contains(s.guide, number.ReplaceAllString(text, "-1")) && !strings.Contains(s.guide, text) {
		s.t.Fatalf("the guide does not say: %s", text)
	}
	home := s.path(machine, "")
	if err := os.MkdirAll(home, 0o700); err != nil {
		s.t.Fatal(err)
	}
	command := exec.CommandContext(s.t.Context(), "/bin/sh", "-c", strings.TrimPrefix(s.translate(machine, text), "runuser -u replicore -- "))
	command.Dir = home
	command.Env = append(os.Environ(), "HOME="+home, "PATH="+s.programs+":"+os.Getenv("PATH"))
	return command
}

func (s *site) run(machine, text string) string {
	s.t.Helper()
	printed, err := s.command(machine, text).CombinedOutput()
	if err != nil {
		s.t.Fatalf("%s: %s: %v\n%s", machine, text, err, printed)
	}
	return string(printed)
}

// retry runs a command until it succeeds and prints all of want.
func (s *site) retry(machine, text string, want ...string) {
	s.t.Helper()
	for deadline := time.Now().Add(patience); ; time.Sleep(200 * time.Millisecond) {
		printed, err := s.command(machine, text).CombinedOutput()
		missing := err != nil
		for _, w := range want {
			missing = missing || !strings.Contains(string(printed), w)
		}
		if !missing {
			return
		}
		if time.Now().After(deadline) {
			s.t.Fatalf("%s: %s: %v\n%s", machine, text, err, printed)
		}
	}
}

// launch starts a program that runs until the test ends: one of the guide, or what a unit starts.
func (s *site) launch(machine, text string) {
	s.t.Helper()
	if err := os.MkdirAll(s.path(machine, ""), 0o700); err != nil {
		s.t.Fatal(err)
	}
	args := strings.Fields(s.translate(machine, text))
	process, err := cluster.StartProcess(s.path(machine, "log"), []string{"HOME=" + s.path(machine, "")}, filepath.Join(s.programs, args[0]), args[1:]...)
	if err != nil {
		s.t.Fatal(err)
	}
	s.t.Cleanup(func() {
		process.Kill()
		if s.t.Failed() {
			s.t.Logf("%s printed at the end:\n%s", machine, process.LogTail())
		}
	})
}

// mongo starts MongoDB, which has an authority of its own.
func (s *site) mongo() (*cluster.ReplicaSet, *cluster.Authority) {
	s.t.Helper()
	dir := s.t.TempDir()
	authority, err := cluster.NewAuthority(s.t.Context(), programs, filepath.Join(dir, "ca"), "db")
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
	return set, authority
}
