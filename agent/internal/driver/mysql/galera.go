package mysql

import (
	"cmp"
	"context"
	"errors"
	"net"
	"slices"
	"strings"
	"syscall"
	"time"

	"github.com/replicante-io/playbooks/agent/internal/driver"
	"github.com/replicante-io/playbooks/agent/wire"
	"github.com/replicante-io/playbooks/record"
)

const lastNode = "it is the last node of its Galera cluster, and would not start again without a bootstrap"

// What wsrep_incoming_addresses has for an arbitrator, and for a server that could not guess its own address.
const (
	arbitrator = ""
	noAddress  = "AUTO"
)

// judgeGalera judges a node of Galera. All nodes take writes, so none has a role or a duty.
func (m *mysql) judgeGalera(ctx context.Context, own *server, f *driver.Facts) error {
	members, listed := int(own.number("wsrep_cluster_size")), own.listedNodes()
	size := max(members, cmp.Or(m.size, listed)) // wsrep_cluster_size alone shrinks with each node that leaves
	f.StoreID = own.fields["wsrep_node_name"]
	own.identifyInGalera(f)
	f.Shards[0].ID, f.Shards[0].MinHealthyCopies = cmp.Or(m.config.Options["shard"], own.fields["wsrep_cluster_name"]), size/2+1
	f.Attributes["topology"], f.Attributes["cluster_size"], f.Attributes["desync"] = "galera", members, own.is("wsrep_desync")
	f.Attributes["receive_queue"], f.Attributes["flow_control"] = own.number("wsrep_local_recv_queue"), own.is("wsrep_flow_control_requested")
	switch {
	case listed == 0 && members > 1:
		f.Unsupported = "its wsrep_cluster_address names no node, so it would not join its cluster again; list all nodes there"
		return nil
	case listed == 0:
		f.Duty = driver.Alone
	case size == 1 && own.isLastNode():
		f.Unsupported = lastNode
		return nil
	}

	switch state := own.fields["wsrep_local_state_comment"]; {
	case own.fields["wsrep_cluster_status"] != "Primary":
		f.Degrade(wire.StatusUnhealthy, "it is not in the primary component")
		f.MarkUnsafe("it is not in the primary component, so there may be none that it could join again")
		return nil
	case strings.HasPrefix(state, "Join"):
		f.Degrade(wire.StatusJoining, "it is catching up with the cluster (%s)", state)
		f.MarkUnsafe("it is catching up with the cluster")
	case own.is("wsrep_desync"):
		f.Degrade(wire.StatusUnhealthy, "it is desynced (wsrep_desync)")
		f.MarkUnsafe("somebody has desynced it, perhaps for a backup")
	case strings.HasPrefix(state, "Donor"):
		f.Degrade(wire.StatusUnhealthy, "it is a donor, or is locked for a backup")
		f.MarkUnsafe("a joining node or a backup is copying its data")
	case !own.isSynced():
		f.Degrade(wire.StatusUnhealthy, "it does not serve: its state is %s, and wsrep_reject_queries is %s", state, own.fields["wsrep_reject_queries"])
	}

	m.component.peers, _ = own.galeraPeers()
	if all, index := own.galeraMembers(), own.number("wsrep_local_index"); index >= 0 && index < int64(len(all)) && all[index] != noAddress {
		m.component.own = all[index]
	}
	asked := time.Now()
	others := m.askNodes(ctx, own)
	needed := min(size/2+1, size-1)
	switch {
	case own.isLastNode():
		f.MarkUnsafe(lastNode)
	case listed > 0 && others.well < needed:
		f.MarkUnsafe("the cluster of %d needs %d other synced nodes, and has %d%s", size, needed, others.well, strings.Join(others.faults, ""))
	}
	if others.cutOff {
		f.Degrade(wire.StatusUnhealthy, "its lag cannot be measured%s", strings.Join(others.faults, ""))
		return nil
	}
	lag, behind, err := m.galeraTrail.Measure(ctx, m.config.MaxLag, driver.Measurement[int64]{
		History: own.fields["wsrep_cluster_state_uuid"], Asked: asked,
		Position: max(others.committed, own.number("wsrep_last_committed")+own.number("wsrep_local_recv_queue")),
		Applied: func(ctx context.Context) (func(int64) bool, error) {
			now, err := own.counters(ctx)
			return func(seqno int64) bool { return now.number("wsrep_last_committed") >= seqno }, err
		}})
	f.Shards[0].Lag = lag
	if behind != "" {
		f.Degrade(wire.StatusUnhealthy, "%s", strings.Replace(behind, "its primary", "the cluster", 1))
	}
	return err
}

// identifyInGalera names the cluster and its members. Those are known by their addresses, and an arbitrator is none.
func (s *server) identifyInGalera(f *driver.Facts) {
	f.SetProduct(f.Product, "with Galera")
	f.MemberID, f.Marks = "", []string{s.galeraMark()}
	for i, address := range s.galeraMembers() {
		switch address {
		case arbitrator:
			continue
		case noAddress:
			address = ""
		}
		f.Members = append(f.Members, record.Member{ID: address})
		if int64(i) == s.number("wsrep_local_index") {
			f.MemberID = address
		}
	}
}

// galeraMark returns the UUID of the server's Galera cluster, or "" unless the server is in its primary component.
func (s *server) galeraMark() string {
	if !s.isGalera() || s.fields["wsrep_cluster_status"] != "Primary" {
		return ""
	}
	return s.fields["wsrep_cluster_state_uuid"]
}

// component is what the last look has seen of the primary component.
type component struct {
	own   string // as the members list it
	peers []string
}

// Joining implements driver.Joiner. A node opens its port only after a full state transfer, but its donor lists it as a member.
func (m *mysql) Joining(ctx context.Context) string {
	if m.component.own == "" {
		return ""
	}
	ctx, cancel := driver.PeerContext(ctx)
	defer cancel()
	donates := driver.Each(m.component.peers, func(address string) bool {
		s, err := m.read(ctx, address)
		return err == nil && strings.HasPrefix(s.fields["wsrep_local_state_comment"], "Donor") && !s.is("wsrep_desync") &&
			slices.Contains(s.galeraMembers(), m.component.own)
	})
	if donor := slices.Index(donates, true); donor >= 0 {
		return "it is copying all data from " + m.component.peers[donor]
	}
	return ""
}

// nodes is how the other members of a component are.
type nodes struct {
	well      int      // those that are synced, and those that have no address to ask, such as arbitrators
	faults    []string // of the rest; each begins with "; "
	committed int64    // the last transaction that any has
	cutOff    bool     // there are some to ask, and nothing has come back from any
}

// askNodes asks the other members, because the component still counts one that joins, is desynced, or has just died.
func (m *mysql) askNodes(ctx context.Context, own *server) nodes {
	ctx, cancel := driver.PeerContext(ctx)
	defer cancel()
	addresses, unnamed := own.galeraPeers()
	n := nodes{well: unnamed, cutOff: len(addresses) > 0}
	for _, a := range driver.Each(addresses, func(address string) answer {
		s, err := m.read(ctx, address)
		return answer{member{Address: address}, s, err}
	}) {
		closed := errors.Is(a.err, syscall.ECONNREFUSED)
		n.cutOff = n.cutOff && a.err != nil && !closed
		switch {
		case closed:
			n.faults = append(n.faults, "; "+a.Address+" is joining or down")
		case a.err != nil:
			n.faults = append(n.faults, "; "+a.Address+" cannot be asked: "+a.err.Error())
		case a.server.fields["wsrep_cluster_state_uuid"] != own.fields["wsrep_cluster_state_uuid"]:
			n.faults = append(n.faults, "; "+a.Address+" is in another cluster")
		case !a.server.isSynced():
			n.faults = append(n.faults, "; "+a.Address+" is not synced")
		default:
			n.well++
			n.committed = max(n.committed, a.server.number("wsrep_last_committed"))
		}
	}
	return n
}

func (s *server) isSynced() bool {
	return s.fields["wsrep_cluster_status"] == "Primary" && s.fields["wsrep_local_state_comment"] == "Synced" && s.is("wsrep_ready") &&
		s.fields["wsrep_reject_queries"] == "NONE"
}

// isLastNode reports whether no other member of the primary component has data, and the node would look for one at its next start.
func (s *server) isLastNode() bool {
	withData := slices.DeleteFunc(s.galeraMembers(), func(address string) bool { return address == arbitrator })
	return s.fields["wsrep_cluster_status"] == "Primary" && len(withData) <= 1 && s.listedNodes() > 0
}

// listedNodes counts the nodes in wsrep_cluster_address. With none, each start begins a new cluster.
func (s *server) listedNodes() int {
	list, _, _ := strings.Cut(strings.TrimPrefix(s.fields["wsrep_cluster_address"], "gcomm://"), "?")
	return len(strings.FieldsFunc(list, func(r rune) bool { return r == ',' || r == ' ' }))
}

func (s *server) galeraMembers() []string {
	return strings.Split(s.fields["wsrep_incoming_addresses"], ",")
}

// galeraPeers returns where the other members of the node's component serve clients, and how many do not say that.
func (s *server) galeraPeers() (addresses []string, unnamed int) {
	for i, address := range s.galeraMembers() {
		host, port, err := net.SplitHostPort(address)
		switch {
		case int64(i) == s.number("wsrep_local_index"):
		case err != nil:
			unnamed++
		case port == "0": // it has named only its host
			addresses = append(addresses, net.JoinHostPort(host, s.fields["port"]))
		default:
			addresses = append(addresses, address)
		}
	}
	return addresses, unnamed
}
