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

// The machine has two members of a Redis Cluster and an etcd. Later it gets a Redis that belongs to neither.
func TestTheServersOfOneMachineJoinArePairedAndArePurged(t *testing.T) {
	root := testenv.Machine(t, "../../tools/machine")
	run(t, "cp", "-a", "testdata/several/root", root)
	run(t, "cp", "-a", packages(t), filepath.Join(root, "srv/replicante"))
	blocks, err := walkthrough.Blocks("install/several-servers.md")
	if err != nil {
		t.Fatal(err)
	}
	removal := blocks[slices.IndexFunc(blocks, func(b walkthrough.Block) bool { return b.Section == "Remove one node" })].Text
	if err := os.WriteFile(filepath.Join(root, "root/remove-one.sh"), []byte(removal), 0o600); err != nil {
		t.Fatal(err)
	}
	want := strings.TrimSpace(`
first=0 node db-1 has joined cluster orders, and is HEALTHY --driver etcd --address 127.0.0.1:2379 --driver redis --address 127.0.0.1:7002
several=1 have not joined --driver etcd --address 127.0.0.1:2379 --driver redis --address 127.0.0.1:7002
same_cluster=0 is named db-1-7002, node db-1-7002 has joined cluster orders, and is HEALTHY --driver etcd --address 127.0.0.1:2379
entries=orders@db-1-7002.json orders@db-1.json
other_cluster=0 node db-1 has joined cluster dcs, and is HEALTHY --config /etc/replicante/nodes/dcs-db-1/repliagent.yaml
agents=repliagent.service repliagent@dcs-db-1.service repliagent@orders-db-1-7002.service
enabled=enabled enabled enabled
modes=600 700
hardening=same
check=0 no problems
repeated=0 joined before node db-1 has joined cluster dcs, and is HEALTHY 0 joined before node db-1-7002 has joined cluster orders, and is HEALTHY 0 joined before node db-1 has joined cluster orders, and is HEALTHY
none_left=1 found no server is node db-1-7002 of cluster orders
cache=0 does not join joined before node db-1 has joined cluster orders --driver redis --address 127.0.0.1:7003
used_up=1 used up
restarted=no
configured_again=0 wrote /etc/replicante/nodes/orders-db-1-7002/repliagent.yaml node db-1-7002 has joined cluster orders, and is HEALTHY --driver redis --address 127.0.0.1:7003
unpaired=0 run: repliagent pair
paired=0 wrote /etc/replicante/machine.d/cache@db-1.json these 4 nodes in /srv/own/repliagent.yaml
paired_again=0 these 4 nodes
cloned=0 removed the entry of node db-1 of cluster cache on the host image dcs@db-1.json orders@db-1-7002.json orders@db-1.json
named=0 wrote /etc/replicante/machine.d/cache@db-1.json
renamed=0 is now for node db-1 of cluster other
advice=systemctl restart repliagent systemctl restart repliagent@dcs-db-1 systemctl restart repliagent@orders-db-1-7002
one_removed=0 removed the entry of node db-1-7002 of cluster orders dcs@db-1.json orders@db-1.json repliagent.service repliagent@dcs-db-1.service
removed=dcs-db-1
purged=/etc/replicante/ca /etc/replicante/replicore.yaml /var/lib/replicante
complete=yes`)
	if got, all := testenv.Boot(t, root); got != want {
		t.Errorf("got:\n%s\nwant:\n%s\nall:\n%s", got, want, all)
	}
}
