package lab

import (
	"strings"
	"testing"
)

// TestTheManualHasEveryBlockThatTheLabRuns needs no machines, so a change of the manual that breaks the lab is noticed at once.
func TestTheManualHasEveryBlockThatTheLabRuns(t *testing.T) {
	g, err := readGuide()
	if err != nil {
		t.Fatal(err)
	}
	begin := func(commands []string, beginnings ...string) {
		t.Helper()
		same := len(commands) == len(beginnings)
		for i := 0; same && i < len(commands); i++ {
			same = strings.HasPrefix(commands[i], beginnings[i])
		}
		if !same {
			t.Errorf("the manual has %q; the lab expects commands that begin with %q", commands, beginnings)
		}
	}
	begin(g.repository.Commands(), `echo "deb [trusted=yes] file:/srv/replicante`, "apt-get update")
	begin(g.token.Commands(), "install ", "replictl node enroll-token --cluster orders --node redis-1", "scp ")
	begin(g.installAgent.Commands(), "apt-get install -y replicante-agent")
	begin(g.enrol, "repliagent enroll", "systemctl enable --now repliagent")
	begin(g.upgrade, "apt-get install replicante-core", "systemctl restart replicore", "curl ")
	begin(g.backup, "replicore store backup", "(umask 077; tar")
	begin(g.restore, "systemctl stop", "replicore store restore", "systemctl start")
	begin(g.replaceMember, "export ", "export ", "etcdctl member remove", "etcdctl member add")
	begin(g.adoptEtcd, "replicore etcd init-auth", "replicore store adopt-etcd")

	s := &Site{Lab: &Lab{dir: "/lab"}, Cores: []*Machine{{Name: "core-1"}, {Name: "core-2"}, {Name: "core-3"}}}
	for _, step := range g.controlPlane {
		for _, name := range step.Machines {
			if _, err := s.shell(name); err != nil {
				t.Errorf("%s: %v", step.Place, err)
			}
		}
	}
	got := s.script("scp root@core-1.example:token root@etcd-$n.example:/etc/etcd/")
	if want := "set -e\ncp /lab/disks/core-1-root/root/token /lab/disks/core-$n-root/etc/etcd"; got != want {
		t.Errorf("a copy between machines is %q instead of %q", got, want)
	}
}
