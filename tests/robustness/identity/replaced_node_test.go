//go:build integration

package identity

import (
	"errors"
	"os"
	"strings"
	"syscall"
	"testing"

	"github.com/replicante-io/playbooks/record"
	"github.com/replicante-io/playbooks/tests/robustness/cluster"
	"github.com/replicante-io/playbooks/tests/wait"
)

// machine joins a simulated machine as node "db", and returns the output of the join. The given name is used for the machine's
// directory, and the machine's action "who" prints it.
func (u *user) machine(name, line string) string {
	u.t.Helper()
	printed := u.does(line + " --driver none --node db --dir " + name)
	u.does(`echo "actions: {who: {read_only: true, command: [echo, machine-` + name + `]}}" >>` + name + "/repliagent.yaml")
	return printed
}

// asks returns a script that calls /whoami with a machine's certificate.
func asks(machine, line string) string {
	return "cd " + machine + "/tls; curl -sS --cacert ca.crt --cert node.crt --key node.key " + strings.Fields(line)[3] + "/api/v1/whoami"
}

const (
	accepted = `"name":"orders/db"`
	replaced = `node_replaced`
	who      = "replictl exec who -c orders"
)

func TestTheCertificateOfAReplacedMachineStaysRefused(t *testing.T) {
	t.Parallel()
	u := newUser(t)
	initialised, endPlane := u.controlPlane()
	first, spare := u.invites(""), u.invites("--node db")
	printed := u.machine("stolen", first)
	u.fails(u.invites("")+" --driver none --node db --dir other", "has a node db already", "invite -c orders --node db") // no agent has started
	u.starts(printed)
	u.awaits(who, "machine-stolen")
	u.does("replictl node disable db -c orders")
	u.awaits(asks("stolen", first), "node_disabled")

	replacement := u.invites("--node db")
	printed = u.machine("new", replacement)
	u.awaits(asks("stolen", first), replaced)
	u.fails("repliagent hold --config stolen/repliagent.yaml -- true", "the node was replaced at ")
	u.fails(first+" --node db --dir stolen", "has a node db already")
	u.fails(spare+" --dir stolen", "after the invitation was made")
	endAgent := u.starts(printed)
	u.awaits(who, "machine-new")
	u.does(replacement+" --dir new", "has joined before")
	u.does("cp -r new copy; rm new/tls/node.*; " + replacement + " --dir new")
	u.does(asks("new", first), accepted)
	u.does(asks("copy", first), accepted)

	endPlane(os.Kill)
	u.starts(initialised)
	u.awaits(who, "machine-new")
	u.does("replictl node disable db -c orders; replictl node enable db -c orders")
	u.awaits(asks("stolen", first), replaced)

	// While the new machine is connected, a certificate that was issued elsewhere replaces it.
	issue := "replicore ca issue orders/db --node --dir " + core + "/ca --out issued; cp issued/orders-db.crt copy/tls/node.crt; cp issued/orders-db.key copy/tls/node.key"
	u.does(issue)
	u.awaits(asks("copy", first), accepted)
	u.awaits(who, "machine-new")
	u.fails("replictl node enable other -c orders --certificate issued/orders-db.crt", "the certificate is for node db")
	u.fails("replictl node enable db -c orders --certificate issued/orders-db.key", "there is no certificate")
	u.does("replictl node enable db -c orders --certificate issued/orders-db.crt", "is enabled")
	u.awaits(asks("new", first), replaced)
	u.awaits(who, "no connection|not present|UNREACHABLE")
	u.does(asks("copy", first), accepted)

	endAgent(syscall.SIGTERM)
	u.awaits("replictl node forget db -c orders", "is forgotten")
	u.starts(u.machine("third", u.invites("")))
	u.awaits(who, "machine-third")
	u.does(asks("copy", first), replaced)
}

// This agent registers directly in etcd, so it never presents its certificate to a replica's API.
func TestAReplacedAgentWithAPortIsNotCalled(t *testing.T) {
	t.Parallel()
	in := start(t, cluster.Config{Agents: 1, TLS: true})
	node, name := in.Nodes[0], in.subject(in.Agents[0])
	next, err := cluster.NewAuthority(t.Context(), in.Programs, t.TempDir(), "test")
	if err != nil {
		t.Fatal(err)
	}
	in.issue(next, name, "--node")
	certificate, _ := next.Pair(name)
	in.replictl("node", "enable", node, "--certificate", certificate)
	in.refused(name)
	in.unreachable(node, "the node was replaced at ")

	in.trust(in.read(in.Peers.Roots()) + in.read(next.Roots()))
	in.adopt(next, name, name)
	in.Agents[0].Reload()
	wait.For(t, "the node is healthy with the certificate of another authority", func() error {
		_, err := in.client().Plan(t.Context(), record.RunRequest{Playbook: "work", Cluster: in.Cluster}) // planning contacts the agent
		return errors.Join(err, in.healthy(node))
	})
	in.done(in.begin("0").ID)
}
