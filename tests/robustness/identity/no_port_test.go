//go:build integration

package identity

import (
	"bufio"
	"cmp"
	"errors"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/replicante-io/playbooks/agent/wire"
	"github.com/replicante-io/playbooks/api/client"
	"github.com/replicante-io/playbooks/cmd/cmdtest"
	"github.com/replicante-io/playbooks/internal/transport"
	"github.com/replicante-io/playbooks/membership"
	"github.com/replicante-io/playbooks/record"
	"github.com/replicante-io/playbooks/tests/robustness/cluster"
	"github.com/replicante-io/playbooks/tests/testenv"
	"github.com/replicante-io/playbooks/tests/wait"
)

// gated is a playbook that works on all nodes at once. Its health check tests the role that the probes report.
const gated = `
apiVersion: replicante.io/v1
kind: Playbook
metadata: {name: gated}
spec:
  params: [{name: seconds, type: string, default: "1"}]
  stages:
    - name: work
      batch: "100%"
      max_failures: 0
      steps: [{name: act, action: external.agent.replicante.io/act, args: {seconds: "${params.seconds}"}}]
      health: {check: 'node.role == "SECONDARY"', interval: 500ms, settle: 0s}
`

// dialling is an installation whose agents have no port.
type dialling struct {
	installation
	facts string // file that all probes print
}

// This test injects faults into three replicas with TLS. Set AWAY=2m to keep a replica frozen until its agents have reconnected
// elsewhere.
func TestAgentsWithoutAPort(t *testing.T) {
	t.Parallel()
	facts := filepath.Join(t.TempDir(), "facts")
	dialling{installation{Installation: testenv.Installation{}.With(t)}, facts}.report("SECONDARY")
	in := dialling{start(t, cluster.Config{Replicas: 3, Agents: 6, TLS: true, NoPort: func(string, string) bool { return true },
		AgentYAML: func(string) string { return "probe: {command: [/bin/cat, " + facts + "], interval: 5s}" }}), facts}
	if _, err := in.client().Apply(t.Context(), []client.File{{Name: "gated.yaml", Data: []byte(gated)}}); err != nil {
		t.Fatal(err)
	}
	renewed, expired := in.startShortLived()
	for _, c := range []struct {
		name string
		test func(dialling)
	}{
		{"TheyListenOnNothing", dialling.listenOnNothing},
		{"OnlyReplicasOpenLinks", dialling.onlyReplicasOpenLinks},
		{"ANodeCannotRegisterAsAnother", dialling.registersOnlyItself},
		{"ACancelStopsTheirActions", dialling.cancels},
		{"TheirReplicaIsFrozenDuringAHealthCheck", dialling.freezeHolder},
		{"TheirReplicaIsKilledDuringActions", dialling.killHolder},
		{"TheLeaderIsKilledDuringAHealthCheck", dialling.killLeader},
		{"TheLeaderIsFrozenDuringActions", dialling.freezeLeader},
		{"OnlyARenewedCertificateOutlivesItsExpiry", func(in dialling) { in.outliveExpiry(renewed, expired) }},
	} {
		if !t.Run(c.name, func(t *testing.T) { c.test(dialling{installation{in.With(t), in.starts}, facts}) }) {
			return
		}
	}
}

// report makes all probes report the given role.
func (in dialling) report(role string) {
	in.T.Helper()
	in.write(in.facts+".next", `{"status": "HEALTHY", "role": "`+role+`", "store_version": "7.2"}`)
	in.Must(os.Rename(in.facts+".next", in.facts))
}

func (in dialling) listenOnNothing() {
	for _, m := range in.members() {
		if addresses, err := m.Listening(); err != nil || (len(addresses) == 0) != slices.Contains(in.Agents, m) {
			in.T.Errorf("%s listens on %v, %v", m.Name, addresses, err)
		}
	}
	node, err := in.client().Node(in.T.Context(), in.Cluster, in.Nodes[0])
	if err != nil || node.AgentURL != wire.NoPort || node.Role != "SECONDARY" || node.StoreVersion != "7.2" {
		in.T.Errorf("the node is %+v, %v", node, err)
	}
	if printed := in.replictl("node", "list") + in.replictl("inventory"); !strings.Contains(printed, "dials out") || strings.Contains(printed, ".invalid") {
		in.T.Errorf("replictl prints:\n%s", printed)
	}
}

func (in dialling) onlyReplicasOpenLinks() {
	node := in.Cluster + "/" + in.Nodes[0]
	for _, c := range []struct {
		certificate, token, protocol string
		want                         int
	}{
		{"", "", transport.ProtocolLink, http.StatusUnauthorized},
		{"", in.Token, transport.ProtocolLink, http.StatusForbidden},
		{node, "", transport.ProtocolLink, http.StatusForbidden},
		{node, in.Token, transport.ProtocolLink, http.StatusForbidden},
		{"", "", transport.ProtocolAgent, http.StatusUnauthorized},
		{"", in.Token, transport.ProtocolAgent, http.StatusForbidden},
		{"", in.Token, transport.ProtocolSecond, http.StatusForbidden},
	} {
		request, err := http.NewRequestWithContext(in.T.Context(), http.MethodGet, in.Replicas[0].URL+membership.RelayPath, nil)
		in.Must(err)
		request.Header = http.Header{"Connection": {"Upgrade"}, "Upgrade": {c.protocol}}
		if c.token != "" {
			request.Header.Set("Authorization", "Bearer "+c.token)
		}
		answer, err := in.Peers.Client(c.certificate).Do(request)
		in.Must(err)
		in.Must(answer.Body.Close())
		if answer.StatusCode != c.want {
			in.T.Errorf("%s with certificate %q and token %.8q: %s instead of %d", c.protocol, c.certificate, c.token, answer.Status, c.want)
		}
	}
}

// registersOnlyItself checks that an agent cannot register another node. It uses the protocol directly, because repliagent refuses
// to start with another node's certificate.
func (in dialling) registersOnlyItself() {
	certificate, key := in.Peers.Pair(in.Cluster + "/" + in.Nodes[1])
	own, err := transport.NewCredentials(transport.TLSFiles{CertFile: certificate, KeyFile: key, CAFile: in.Peers.Roots(),
		Self: func(transport.Peer) error { return nil }}, hclog.NewNullLogger())
	in.Must(err)
	dialer := cmdtest.NewDialer(cmdtest.DialerConfig{Replicas: in.Servers(), Handler: http.NotFoundHandler(), MaxBody: 1 << 20, TLS: own, Log: hclog.NewNullLogger()})
	defer dialer.Close()
	registration, err := dialer.Connect(in.T.Context())
	in.Must(err)
	_, err = fmt.Fprintf(registration, `{"ttl": 10, "node": {"cluster_id": %q, "node_id": %q, "agent_url": %q}}`+"\n", in.Cluster, in.Nodes[0], wire.NoPort)
	in.Must(err)
	if answer, err := bufio.NewReader(registration).ReadString('\n'); !strings.Contains(answer, "needs the certificate of that node") {
		in.T.Errorf("the replica answers %q, %v", answer, err)
	}
}

// beginGated starts a run, and waits until each node has started its action.
func (in dialling) beginGated(seconds string) string {
	in.T.Helper()
	in.write(in.starts, "")
	run, err := in.client().Start(in.T.Context(), record.RunRequest{Playbook: "gated", Cluster: in.Cluster, Params: map[string]any{"seconds": seconds}})
	in.Must(err)
	wait.For(in.T, "all actions start", func() error {
		starts, err := cluster.ReadStarts(in.starts)
		if err == nil && len(starts) < len(in.Nodes) {
			err = fmt.Errorf("%d have started", len(starts))
		}
		return err
	})
	return run.ID
}

// beginHealthCheck starts a run, and waits for its health check to begin. The check does not pass until the nodes report SECONDARY.
func (in dialling) beginHealthCheck() string {
	in.T.Helper()
	in.report("RECOVERING")
	id := in.beginGated("0")
	in.awaitRun(id, "checks health", func(run record.Run) bool { return run.Waiting != nil && run.Waiting.For == record.WaitGate })
	return id
}

func (in dialling) awaitRun(id, what string, holds func(record.Run) bool) {
	in.T.Helper()
	wait.For(in.T, "the run "+what, func() error {
		run, err := in.client().Run(in.T.Context(), id)
		if err == nil && !holds(run) {
			err = fmt.Errorf("it is %s with nodes %v, and waits for %+v", run.State, run.Counts, run.Waiting)
		}
		return err
	})
}

// unharmed waits for the run to end. It checks that each node is DONE, and started its action exactly once.
func (in dialling) unharmed(id string) {
	in.T.Helper()
	in.done(id)
	in.awaitRun(id, "has done all nodes", func(run record.Run) bool { return int(run.Counts[record.NodeDone]) == len(in.Nodes) })
	in.startedOnce(1)
}

func (in dialling) cancels() {
	id := in.beginGated("100")
	_, err := in.client().Command(in.T.Context(), id, record.Command{Verb: record.VerbCancel, Kill: true})
	in.Must(err)
	in.awaitRun(id, "is cancelled, and each agent has confirmed that", func(run record.Run) bool { return run.State == record.RunCancelled && run.Unsettled == 0 })
}

func (in dialling) leader() *cluster.Member {
	in.T.Helper()
	leader, err := in.Leader(in.T.Context())
	in.Must(err)
	return leader
}

// holder returns the follower with the most agent connections. The count may include the two agents of startShortLived.
func (in dialling) holder() *cluster.Member {
	in.T.Helper()
	var holder *cluster.Member
	leader, most := in.leader(), -1.0
	for _, m := range in.Replicas {
		held, err := in.metric(m, "replicante_agent_connections")
		in.Must(err)
		if m != leader && held > most {
			holder, most = m, held
		}
	}
	in.T.Logf("%s holds %.0f agents", holder.Name, most)
	return holder
}

// without returns a copy of the installation whose clients skip the given replica.
func (in dialling) without(away *cluster.Member) dialling {
	others := *in.Installation.Installation
	others.Replicas = slices.DeleteFunc(slices.Clone(in.Replicas), func(m *cluster.Member) bool { return m == away })
	in.Installation.Installation = &others
	return in
}

// freezeHolder freezes a follower for longer than the leader's timeout for agents. The nodes that are connected to that follower
// must not be marked unreachable.
func (in dialling) freezeHolder() {
	away, err := time.ParseDuration(cmp.Or(os.Getenv("AWAY"), "7s"))
	in.Must(err)
	holder := in.holder()
	id := in.beginHealthCheck()
	holder.Freeze()
	defer holder.Thaw()
	in.report("SECONDARY")
	frozen, others := time.Now(), in.without(holder).client()
	var run record.Run
	for ; time.Since(frozen) < away && !run.State.Final(); time.Sleep(200 * time.Millisecond) {
		run, err = others.Run(in.T.Context(), id)
		in.Must(err)
		if wait := fmt.Sprintf("%+v", run.Waiting); strings.Contains(wait, string(record.StatusUnreachable)) {
			in.T.Fatalf("the run waits for %s", wait)
		}
	}
	in.T.Logf("after %s the run is %s", time.Since(frozen).Round(time.Second), run.State)
	if away > 90*time.Second && !run.State.Final() {
		in.T.Error("the agents have not left the frozen replica")
	}
	holder.Thaw()
	in.unharmed(id)
}

func (in dialling) killHolder() {
	holder := in.holder()
	id := in.beginGated("1")
	holder.Kill()
	in.without(holder).unharmed(id)
	in.Must(holder.Start(in.T.Context()))
}

func (in dialling) killLeader() {
	leader := in.leader()
	id := in.beginHealthCheck()
	leader.Kill()
	in.report("SECONDARY")
	in.without(leader).unharmed(id)
	in.Must(leader.Start(in.T.Context()))
}

// freezeLeader freezes the leader until another replica has taken the run over.
func (in dialling) freezeLeader() {
	leader := in.leader()
	id := in.beginGated("1")
	leader.Freeze()
	defer leader.Thaw()
	in.without(leader).leader()
	leader.Thaw()
	in.unharmed(id)
}

// shortLife is the lifetime of the certificates that startShortLived issues.
const shortLife = "25s"

// startShortLived starts two agents in another cluster, with certificates that expire soon. Only the first agent renews its
// certificate.
func (in dialling) startShortLived() (renewed, expired *cluster.Member) {
	in.T.Helper()
	var agents []*cluster.Member
	for _, node := range []string{"renewed", "expired"} {
		agent, err := in.StartAgent(in.T.Context(), "short", node, "a", in.AgentYAML(node))
		in.Must(err)
		in.T.Cleanup(agent.Kill)
		in.issue(in.Peers, "short/"+node, "--node", "--ttl", shortLife)
		agents = append(agents, agent)
	}
	renewed, expired = agents[0], agents[1]
	in.Must(renewed.Terminate(wait.Timeout))
	in.Must(renewed.Start(in.T.Context()))
	wait.For(in.T, "the certificate is renewed", func() error { return renewed.Printed("certificate renewed") })

	// A running agent checks its certificate only once an hour. Disabling the node closes the connection, so the agent reconnects
	// with the new certificate.
	expired.Reload()
	in.replictl("node", "disable", "expired", "--cluster", "short")
	wait.For(in.T, "no replica takes the disabled node", func() error { return expired.Printed("of a node that is disabled") })
	in.replictl("node", "enable", "expired", "--cluster", "short")
	return renewed, expired
}

func (in dialling) outliveExpiry(renewed, expired *cluster.Member) {
	wait.For(in.T, "the agent says that its certificate has expired", func() error { return expired.Printed("expired certificate") })
	in.awaitPresent("short", "expired", false)
	in.replictl("node", "forget", "expired", "--cluster", "short")
	run, err := in.client().Start(in.T.Context(), record.RunRequest{Playbook: "gated", Cluster: "short", Params: map[string]any{"seconds": "0"}})
	in.Must(err)
	in.done(run.ID)
	if !renewed.Running() {
		in.Must(errors.New("the agent with the renewed certificate has ended"))
	}
}
