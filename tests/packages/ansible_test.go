//go:build outside

package packages

import (
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/replicante-io/playbooks/tests/testenv"
	"github.com/replicante-io/playbooks/tests/walkthrough"
)

// This test runs the play from docs/install/ansible.md, first as written and then with replicante_agent_config, and then for several
// servers. The nodes, the control plane and Ansible share one machine.
func TestTheAnsibleRoleInstallsJoinsAndUpdatesAnAgent(t *testing.T) {
	root := testenv.Machine(t, "../../tools/machine", "ansible")
	run(t, "cp", "-a", "testdata/ansible/root", root)
	run(t, "cp", "-a", packages(t), filepath.Join(root, "srv/replicante"))
	playbook, err := walkthrough.File("install/ansible.md", "agents.yml")
	if err != nil {
		t.Fatal(err)
	}
	blocks, err := walkthrough.Blocks("install/ansible.md")
	if err != nil {
		t.Fatal(err)
	}
	config := blocks[slices.IndexFunc(blocks, func(b walkthrough.Block) bool { return b.Language == "yaml" })].Text
	roles := blocks[slices.IndexFunc(blocks, func(b walkthrough.Block) bool { return b.Section == "Several servers on one host" })].Text
	playbook = strings.Replace(playbook, "https://packages.example/replicante", "file:/srv/replicante", 1)
	for name, text := range map[string]string{"agents.yml": playbook, "config.yml": config, "roles.yml": roles} {
		if err := os.WriteFile(filepath.Join(root, "srv", name), []byte(text), 0o644); err != nil {
			t.Fatal(err)
		}
	}
	want := strings.TrimSpace(`
checked=changed=1 failed=0 nothing installed
unreachable=failed=1 connection refused
ambiguous=failed=1 has 2 datastores
joined=failed=0 active enabled HEALTHY 600 root
joined_again=changed=0 failed=0
checked_again=changed=0 failed=0
configured=failed=0 active enabled HEALTHY 600 root
configured_again=changed=0 failed=0
tokens_shown=0
refused=failed=1 no-such-key
kept=yes
busy=changed=0 failed=0 the agent waits for a restart, to use the new /usr/bin/repliagent: an action is running; run the role again later
action=DONE
idle=changed=2 failed=0
zone=b
replaced=changed=2 failed=0
files=actions.d ca machine.d repliagent.yaml replicore.yaml
two=failed=0 active enabled dcs@redis-1.json orders@redis-1.json
four=failed=0 active active dcs@redis-1.json orders@redis-1.json orders@second.json spare@redis-1.json
four_again=changed=0 failed=0
all_restarted=changed=4 failed=0
complete=yes`)
	if got, all := testenv.Boot(t, root); got != want {
		t.Errorf("got:\n%s\nwant:\n%s\nall:\n%s", got, want, all)
	}
}
