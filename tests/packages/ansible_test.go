//go:build outside

package packages

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/replicante-io/playbooks/tests/testenv"
	"github.com/replicante-io/playbooks/tests/walkthrough"
)

// TestTheAnsibleRoleInstallsEnrolsAndUpdatesAnAgent runs the playbook of docs/install/ansible.md on a machine that is the node, the control plane, and
// where Ansible runs.
func TestTheAnsibleRoleInstallsEnrolsAndUpdatesAnAgent(t *testing.T) {
	root := testenv.Machine(t, "../../tools/machine", "ansible")
	run(t, "cp", "-a", "testdata/ansible/root", root)
	run(t, "cp", "-a", packages(t), filepath.Join(root, "srv/replicante"))
	playbook, err := walkthrough.File("install/ansible.md", "agents.yml")
	if err != nil {
		t.Fatal(err)
	}
	here := strings.NewReplacer(
		"https://packages.example/replicante", "file:/srv/replicante",
		"https://core-1.example:16016, https://core-2.example:16016, https://core-3.example:16016", "https://127.0.0.1:16016",
		"[/usr/bin/systemctl, restart, redis-server], effect: restart, timeout: 60s", "[/srv/action], timeout: 1h",
	).Replace(playbook)
	if err := os.WriteFile(filepath.Join(root, "srv/agents.yml"), []byte(here), 0o644); err != nil {
		t.Fatal(err)
	}
	want := strings.TrimSpace(`
checked=changed=1 failed=0 nothing installed
unreachable=failed=1 connection refused
installed=failed=0 active enabled HEALTHY
configuration=600 root
tokens_shown=0
again=changed=0 failed=0
refused=failed=1 no-such-key
kept=yes
busy=changed=1 failed=0 the agent waits for a restart, to use the new /usr/bin/repliagent /etc/replicante/repliagent.yaml: an action is running; run the role again later
action=DONE
idle=changed=1 failed=0
zone=b
complete=yes`)
	if got, all := testenv.Boot(t, root); got != want {
		t.Errorf("got:\n%s\nwant:\n%s\nall:\n%s", got, want, all)
	}
}
