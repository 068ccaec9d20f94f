//go:build outside

package etcd_test

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/replicante-io/playbooks/tests/testenv"
)

// The commands come from docs/troubleshooting/control-plane.md.
func TestTheDocumentedCommandsRepairAnEtcdThatIsFull(t *testing.T) {
	guide, err := os.ReadFile("../../docs/troubleshooting/control-plane.md")
	if err != nil {
		t.Fatal(err)
	}
	repair := regexp.MustCompile("(?s)\n## etcd is full\n.*?```\n(.*?)```").FindSubmatch(guide)
	if repair == nil {
		t.Fatal("docs/troubleshooting/control-plane.md does not say what to do when etcd is full")
	}
	testenv.Program(t, "etcd", "etcdctl")
	const quota = 5_000_000
	dir := t.TempDir()
	url, peer := fmt.Sprint("http://127.0.0.1:", testenv.FreePort(t)), fmt.Sprint("http://127.0.0.1:", testenv.FreePort(t))
	t.Setenv("ETCD_EXPERIMENTAL_COMPACTION_BATCH_LIMIT", "2") // compacting takes a while, as in a large database
	testenv.NewProgram(t, filepath.Join(dir, "log"), testenv.Program(t, "etcd", "etcd"), "--data-dir", filepath.Join(dir, "data"),
		"--listen-client-urls", url, "--advertise-client-urls", url, "--listen-peer-urls", peer, "--initial-advertise-peer-urls", peer,
		"--initial-cluster", "default="+peer, "--quota-backend-bytes", fmt.Sprint(quota))
	shell := func(script string) (string, error) {
		command := exec.CommandContext(t.Context(), "sh", "-ec", script)
		command.Env = append(os.Environ(), "ETCDCTL_ENDPOINTS="+url)
		out, err := command.CombinedOutput()
		return string(out), err
	}

	const write = `{ echo; printf "put node-%s $(printf %09000d 0)\n" $(seq 50); echo; echo; } | etcdctl --command-timeout=60s txn`
	for deadline := time.Now().Add(3 * time.Minute); ; {
		out, _ := shell(write)
		if strings.Contains(out, "database space exceeded") {
			break
		}
		if time.Now().After(deadline) {
			t.Fatalf("etcd does not fill up: %s", out)
		}
	}
	if out, err := shell(string(repair[1]) + "etcdctl lease grant 10"); err != nil {
		t.Fatalf("want the commands to succeed; got %v\n%s", err, out)
	}
	database, err := os.Stat(filepath.Join(dir, "data/member/snap/db"))
	if err != nil {
		t.Fatal(err)
	}
	if database.Size() > quota/2 {
		t.Errorf("the database still has %d of %d bytes", database.Size(), quota)
	}
}
