//go:build outside

package docs_test

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/replicante-io/playbooks/agent/wire"
	"github.com/replicante-io/playbooks/internal/agent"
	"github.com/replicante-io/playbooks/internal/ca"
	"github.com/replicante-io/playbooks/tests/testenv"
	"github.com/replicante-io/playbooks/tests/wait"
)

func TestTheProbeOfEtcdWorksWithUsersAndAConfigurationFile(t *testing.T) {
	for version, programs := range versions(t, "etcd", "etcd", "/usr/bin") {
		t.Run(version, func(t *testing.T) {
			members := startEtcd(t, programs)
			roles := func() (leader, follower *etcdMember) {
				t.Helper()
				wait.For(t, "a leader and two followers", func() error {
					count := map[string]int{}
					for _, m := range members {
						info := m.observe(t)
						count[info.Status+" "+info.Role+" "+copies(info)]++
						if info.Role == "PRIMARY" {
							leader = m
						} else {
							follower = m
						}
					}
					if count["HEALTHY PRIMARY raft:2"] != 1 || count["HEALTHY SECONDARY raft:2"] != 2 {
						return fmt.Errorf("the members are %v", count)
					}
					return nil
				})
				return leader, follower
			}
			leader, follower := roles()
			if out, err := leader.ctl("move-leader", follower.observe(t).StoreID); err != nil {
				t.Errorf("move-leader on the leader: %v\n%s", err, out)
			}
			if now, _ := roles(); now == leader {
				t.Errorf("%s led, and still does after move-leader", leader.name)
			}

			for _, command := range []string{"user add root:secret", "user grant-role root root", "auth enable"} {
				if out, err := leader.ctl(strings.Fields(command)...); err != nil {
					t.Fatalf("etcdctl %s: %v\n%s", command, err, out)
				}
			}
			_, follower = roles()

			follower.process.Kill()
			if info := follower.observe(t); info.Status != wire.StatusUnavailable || !strings.Contains(info.Reason, follower.url) {
				t.Errorf("a member that is down: %+v", info)
			}
		})
	}
}

// etcdMember is an etcd process that is stopped when the test ends.
type etcdMember struct {
	name, dir, url, peer, programs string
	process                        interface{ Kill() }
}

// startEtcd starts three members as install/by-hand.md says: with TLS, and with the configuration file of deploy/examples.
func startEtcd(t *testing.T, programs string) []*etcdMember {
	t.Helper()
	_, issuing, err := ca.New("etcd", time.Now())
	if err != nil {
		t.Fatal(err)
	}
	certificate, key, err := issuing.IssuePair(ca.Subject{Hosts: []string{"127.0.0.1"}}, time.Hour, time.Now())
	if err != nil {
		t.Fatal(err)
	}
	var members []*etcdMember
	var cluster []string
	for i := range 3 {
		m := &etcdMember{name: fmt.Sprintf("etcd-%d", i+1), dir: t.TempDir(), programs: programs,
			url: fmt.Sprintf("https://127.0.0.1:%d", testenv.FreePort(t)), peer: fmt.Sprintf("https://127.0.0.1:%d", testenv.FreePort(t))}
		members = append(members, m)
		cluster = append(cluster, m.name+"="+m.peer)
	}
	example := regexp.MustCompile("(?m)^initial-cluster: .*").ReplaceAllString(read(t, "../deploy/examples/etcd-1.yaml"), "initial-cluster: "+strings.Join(cluster, ","))
	for _, m := range members {
		text := strings.NewReplacer("name: etcd-1", "name: "+m.name, "/var/lib/etcd", m.file("data"), "/etc/etcd/", m.dir+"/",
			"https://0.0.0.0:2379", m.url, "https://etcd-1.example:2379", m.url, "https://0.0.0.0:2380", m.peer, "https://etcd-1.example:2380", m.peer,
		).Replace(example) + "heartbeat-interval: 500\nelection-timeout: 5000\n" // long timeouts, so that a busy machine causes no election
		for name, text := range map[string]string{
			"etcd.yaml": text, "etcd-1.crt": string(certificate), "etcd-1.key": string(key), "ca.crt": string(ca.EncodeCertificates(issuing.Root())),
			".curlrc": fmt.Sprintf("cacert = %q\ncert = %q\nkey = %q\n", m.file("ca.crt"), m.file("etcd-1.crt"), m.file("etcd-1.key")),
		} {
			if err := os.WriteFile(m.file(name), []byte(text), 0o600); err != nil {
				t.Fatal(err)
			}
		}
		m.process = testenv.NewProgram(t, m.file("log"), filepath.Join(programs, "etcd"), "--config-file", m.file("etcd.yaml"))
	}
	return members
}

func (m *etcdMember) file(name string) string { return filepath.Join(m.dir, name) }

// observe runs the probe for this member.
func (m *etcdMember) observe(t *testing.T) agent.Info {
	t.Helper()
	info, _ := observe(t, m.name, "/usr/bin/env", "CURL_HOME="+m.dir, "ETCD_URL="+m.url, "ETCD_PEER_URL="+m.peer, "../examples/probes/etcd-probe")
	return info
}

func (m *etcdMember) ctl(args ...string) (string, error) {
	out, err := exec.Command(filepath.Join(m.programs, "etcdctl"), append([]string{"--endpoints", m.url, "--cacert", m.file("ca.crt")}, args...)...).CombinedOutput()
	return string(out), err
}
