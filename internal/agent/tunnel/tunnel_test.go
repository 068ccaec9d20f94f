package tunnel_test

import (
	"bufio"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/replicante-io/playbooks/agent/wire"
	"github.com/replicante-io/playbooks/internal/agent/tunnel"
	"github.com/replicante-io/playbooks/internal/transport"
	"github.com/replicante-io/playbooks/membership"
	"github.com/replicante-io/playbooks/tests/wait"
)

func TestEveryReplicaReachesAnAgentThroughItsOneConnection(t *testing.T) {
	p := newPlane(t)
	leader, holder := p.replica("leader"), p.replica("holder")
	a := p.agent("n", false, holder.url)
	p.awaitAt(a, holder)
	ends := []<-chan error{leader.follow(t.Context(), a), holder.follow(t.Context(), a)}
	for _, r := range []*replica{leader, holder} {
		if info, err := r.agents.NodeInfo(t.Context(), a.Agent); err != nil || info.NodeID != "n" {
			t.Errorf("%s, while other requests are held: %+v, %v", r.name, info, err)
		}
	}
	close(a.end)
	if err := errors.Join(<-ends[0], <-ends[1]); err != nil {
		t.Error(err)
	}
	if holder.held() != 1 || leader.held() != 0 {
		t.Errorf("the holder has %d connections, the leader %d", holder.held(), leader.held())
	}

	a.node.Status = "UNHEALTHY"
	a.remote.Update(a.node)
	wait.Until(p.t, "the key has the new status", func() bool { return p.key(a).Status == "UNHEALTHY" && p.holder(a) == "holder" })
	a.stop()
	wait.Until(p.t, "the key and the connection are gone", func() bool { return p.holder(a) == "" && holder.held() == 0 })
}

func TestOnlyWhatWasCertainlyNotSentIsSaidToBe(t *testing.T) {
	p := newPlane(t)
	leader, holder := p.replica("leader"), p.replica("holder")
	a := p.agent("n", false, holder.url)
	p.awaitAt(a, holder)
	key := p.key(a)
	notSent := func(why string, to wire.Agent) {
		t.Helper()
		for _, r := range []*replica{leader, holder} {
			if _, err := r.agents.NodeInfo(t.Context(), to); !errors.Is(err, wire.ErrNotSent) || errors.Is(err, wire.ErrCannotCall) {
				t.Errorf("%s, from the %s: %v", why, r.name, err)
			}
		}
	}
	route := func(n membership.Node) {
		for _, r := range []*replica{leader, holder} {
			r.Follow(&membership.Update{Complete: true, Changes: []membership.Change{{Node: n}}})
		}
	}
	notSent("a node without a key", wire.Agent{URL: wire.NoPort, Cluster: "c", Node: "other"})
	other := key
	other.JournalID = "another"
	route(other)
	notSent("a key of another journal", a.Agent)
	other, other.Connection = key, &membership.Connection{Instance: "holder", Number: key.Connection.Number + 1}
	route(other)
	notSent("a key of another connection", a.Agent)

	route(key)
	ends := []<-chan error{leader.follow(t.Context(), a), holder.follow(t.Context(), a)}
	a.dialer.Close()
	for _, end := range ends {
		if err := <-end; err == nil || errors.Is(err, wire.ErrNotSent) || strings.Contains(err.Error(), "not asked") {
			t.Errorf("a request that the agent had when it died: %v", err)
		}
	}
	wait.Until(p.t, "the connection is gone", func() bool { return holder.held() == 0 })
	notSent("an agent that has died", a.Agent)
}

func TestTheDeathOfAReplicaIsNotBlamedOnItsAgentsWhichGoToOneThatTheyLearnedOf(t *testing.T) {
	p := newPlane(t)
	leader, holder := p.replica("leader"), p.replica("holder")
	a := p.agent("n", false, holder.url)
	p.awaitAt(a, holder)
	leader.Follow(&membership.Update{Complete: true, Changes: []membership.Change{{Node: p.key(a)}}})
	end := leader.follow(t.Context(), a)
	holder.kill()
	if err := <-end; !errors.Is(err, wire.ErrCannotCall) || errors.Is(err, wire.ErrNotSent) {
		t.Errorf("the request in flight: %v", err)
	}
	wait.Until(p.t, "the next request is not sent", func() bool {
		_, err := leader.agents.NodeInfo(t.Context(), a.Agent)
		if !errors.Is(err, wire.ErrCannotCall) {
			t.Fatalf("the agent is blamed: %v", err)
		}
		return errors.Is(err, wire.ErrNotSent)
	})
	p.awaitAt(a, leader)
	leader.Follow(&membership.Update{Changes: []membership.Change{{Node: p.key(a)}}})
	if _, err := leader.agents.NodeInfo(t.Context(), a.Agent); err != nil {
		t.Error(err)
	}
}

func TestAReplicaThatTheLeaderDoesNotHearSendsItsAgentsElsewhere(t *testing.T) {
	p := newPlane(t)
	p.cutOffTimeout = time.Second
	leader, holder := p.replica("leader"), p.replica("holder")
	a := p.agent("n", false, holder.url)
	wait.Until(p.t, "the node is registered", func() bool { return p.holder(a) != "" })
	holder.mute.Store(true)
	p.awaitAt(a, leader)
	wait.Until(p.t, "the replica knows that it is cut off", holder.CutOff)
	holder.mute.Store(false)
	wait.Until(p.t, "the replica takes agents again", func() bool { return !holder.CutOff() })
}

func TestAnAgentThatIsSentElsewhereDialsItsLoadBalancerAgain(t *testing.T) {
	p := newPlane(t)
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer listener.Close()
	p.cutOffTimeout, p.balancer = time.Second, listener.Addr().String()
	leader, holder := p.replica("leader"), p.replica("holder")
	go balance(listener, holder, holder, leader)
	a := p.agent("n", false, "https://"+p.balancer)
	p.awaitAt(a, holder)
	holder.mute.Store(true)
	p.awaitAt(a, leader)
}

// balance is a round-robin load balancer for the replicas. It runs until the listener is closed.
func balance(listener net.Listener, to ...*replica) {
	for turn := 0; ; turn++ {
		front, err := listener.Accept()
		if err != nil {
			return
		}
		back, err := net.Dial("tcp", strings.TrimPrefix(to[turn%len(to)].url, "https://"))
		if err != nil {
			_ = front.Close()
			continue
		}
		for _, way := range [][2]net.Conn{{front, back}, {back, front}} {
			go func() {
				_, _ = io.Copy(way[0], way[1])
				_ = way[0].Close()
			}()
		}
	}
}

// This test also checks that an agent stays with a replica that responds.
func TestAnAgentLeavesAReplicaThatHangsLongBeforeAPingIsDue(t *testing.T) {
	p := newPlane(t)
	leader, holder := p.replica("leader"), p.replica("holder")
	staying := p.agent("staying", false, leader.url)
	p.awaitAt(staying, leader)
	first := p.key(staying).Connection.Number
	a := p.agent("n", false, holder.url)
	wait.Until(p.t, "the agent knows that it is registered", func() bool { return strings.Contains(a.log.String(), "node registered") })
	holder.hung.Store(true)
	begin := time.Now()
	p.awaitAt(a, leader)
	if took := time.Since(begin); took > 35*time.Second || !strings.Contains(a.log.String(), holder.url+" no longer answers") {
		t.Errorf("the agent has left after %s", took)
	}
	if p.key(staying).Connection.Number != first {
		t.Error("the other agent has connected again")
	}
}

func TestAgentsSpreadOverReplicasThatComeWithoutLosingARequest(t *testing.T) {
	p := newPlane(t)
	p.cutOffTimeout = 5 * time.Second
	first := p.replica("first")
	var agents []*agent
	var ends []<-chan error
	for i := range 60 {
		agents = append(agents, p.agent(fmt.Sprint("n", i), true, first.url))
	}
	for _, a := range agents {
		p.awaitAt(a, first)
		ends = append(ends, first.follow(t.Context(), a))
	}
	p.replica("second")
	p.replica("third")
	wait.Until(p.t, "each replica has agents", func() bool {
		held := map[string]int{}
		for _, a := range agents {
			held[p.holder(a)]++
		}
		if held[""] > 0 {
			t.Fatalf("%d nodes have lost their keys", held[""])
		}
		return min(held["first"], held["second"], held["third"]) >= 4 && held["first"] < 40 // about 20 agents per replica are expected
	})
	for i, a := range agents {
		close(a.end)
		if err := <-ends[i]; err != nil {
			t.Errorf("%s: %v", a.Node, err)
		}
		if log := a.log.String(); strings.Contains(log, "[WARN]") {
			t.Errorf("a move is no failure:\n%s", log)
		}
	}
}

func TestAnAgentWithoutAPortNamesAReplicaThatIsTooOld(t *testing.T) {
	old := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { w.WriteHeader(http.StatusUpgradeRequired) }))
	defer old.Close()
	dialer := tunnel.NewDialer(tunnel.DialerConfig{Replicas: []string{old.URL}, Log: hclog.NewNullLogger()})
	defer dialer.Close()
	if _, err := dialer.Connect(t.Context()); err == nil || !strings.Contains(err.Error(), "upgrade all replicore processes") {
		t.Errorf("at an old replica: %v", err)
	}
}

func TestAFullReplicaRefusesAgentsAndStillTakesLinks(t *testing.T) {
	p := newPlane(t)
	leader := p.replica("leader")
	p.maxAgents = 1
	full := p.replica("full")
	a := p.agent("a", false, full.url)
	p.awaitAt(a, full)
	b := p.agent("b", false, full.url)
	wait.Until(p.t, "the second agent says why it is refused", func() bool { return strings.Contains(b.log.String(), "limit of open files") })
	if _, err := leader.agents.NodeInfo(t.Context(), a.Agent); err != nil {
		t.Error(err)
	}
	a.stop()
	p.awaitAt(b, full)
}

func TestOutputTravelsOnASecondConnectionThatEndsWithItsReader(t *testing.T) {
	p := newPlane(t)
	leader, holder := p.replica("leader"), p.replica("holder")
	a := p.agent("n", false, holder.url)
	p.awaitAt(a, holder)
	for _, r := range []*replica{leader, holder} {
		request, _ := http.NewRequestWithContext(transport.ExpectNode(t.Context(), "c", "n"), http.MethodGet, wire.NoPort+"/a/output?offset=7", nil)
		answer, err := r.RoundTrip(request)
		if err != nil {
			t.Fatal(err)
		}
		if line, err := bufio.NewReader(answer.Body).ReadString('\n'); line != "from 7\n" || holder.held() == 1 {
			t.Errorf("%s reads %q over %d connections: %v", r.name, line, holder.held(), err)
		}
		_ = answer.Body.Close()
		wait.Until(p.t, "only the tunnel is left", func() bool { return holder.held() == 1 && leader.held() == 0 })
	}
	header := http.Header{"Replicante-Instance": {"holder"}, "Replicante-Ticket": {"unknown"}}
	if _, err := holder.AcceptSecond(header); !errors.Is(err, transport.ErrBadUpgrade) {
		t.Errorf("a connection that nobody has asked for: %v", err)
	}
}
