package lab

import (
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/replicante-io/playbooks/tests/walkthrough"
)

// guide holds the commands from the manual. The lab runs them unchanged.
type guide struct {
	repository   walkthrough.Step   // tells apt where the packages are
	controlPlane []walkthrough.Step // installs the control plane, and logs in
	token        walkthrough.Step   // creates a token for redis-1, and copies it to that machine
	installAgent walkthrough.Step
	enrol        []string // the commands to run on redis-1 once its agent is configured; the last one starts the agent

	upgrade       []string // upgrades one replica: install, restart, check
	backup        []string
	restore       []string
	replaceMember []string // replaces an etcd member
	adoptEtcd     []string // the commands to run after etcd has been rebuilt
}

func readGuide() (guide, error) {
	var g guide
	err := errors.Join(g.readInstallation(), g.readOperations())
	return g, err
}

func (g *guide) readInstallation() error {
	first, err := walkthrough.Steps("install.md")
	if err != nil {
		return err
	}
	g.repository, g.installAgent = first[0], first[2]
	steps, err := walkthrough.Steps("install/by-hand.md")
	if err != nil {
		return err
	}
	join := slices.IndexFunc(steps, func(s walkthrough.Step) bool { return strings.HasSuffix(s.Section, "Join the nodes") })
	if join < 0 {
		return errors.New("the manual does not join nodes")
	}
	g.controlPlane = steps[:join]
	if steps, err = walkthrough.Steps("install/join.md"); err != nil { // the lab writes the agents' config files, to give them probes and actions
		return err
	}
	g.token, g.enrol = steps[0], steps[1].Commands()
	return nil
}

// readOperations finds the manual's code blocks by their content, so that moving a block to another page does not break the lab.
func (g *guide) readOperations() error {
	blocks, err := walkthrough.Blocks("operations.md", "operations/*.md", "troubleshooting.md", "troubleshooting/*.md")
	if err != nil {
		return err
	}
	findIn := func(section, text string) walkthrough.Block {
		found := slices.DeleteFunc(slices.Clone(blocks), func(b walkthrough.Block) bool {
			return !strings.HasPrefix(b.Section, section) || !strings.Contains(b.Text, text)
		})
		if len(found) != 1 {
			err = errors.Join(err, fmt.Errorf("the manual has %d blocks with %q instead of one", len(found), text))
			return walkthrough.Block{}
		}
		return found[0]
	}
	find := func(text string) walkthrough.Block { return findIn("", text) }
	g.upgrade = find("apt-get install replicante-core").Commands()
	g.backup = find("store backup replicante.backup").Commands()
	g.restore = slices.Concat(find("systemctl stop replicore").Commands(), findIn("Restore the store", "store restore").Commands(), find("systemctl start replicore").Commands())
	g.replaceMember = find("etcdctl member add").Commands()
	g.adoptEtcd = find("replicore etcd init-auth").Commands()
	return err
}
