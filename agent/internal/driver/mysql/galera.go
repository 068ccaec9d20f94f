package mysql

import (
	"cmp"
	"errors"
	"fmt"
	"net"
	"slices"
	"strings"
	"time"

	"github.com/replicante-io/playbooks/agent/internal/advice"
	"github.com/replicante-io/playbooks/agent/internal/driver"
	"github.com/replicante-io/playbooks/agent/wire"
	"github.com/replicante-io/playbooks/record"
)

const lastNode = "it is the last node of its Galera cluster, and would not start again without a bootstrap"

// wsrep_incoming_addresses has these special entries for an arbitrator, and for a node that could not determine its own address.
const (
	arbitrator = ""
	noAddress  = "AUTO"
)

// judgeGalera judges a Galera node. Every node accepts writes, so a node has no role and nothing to hand over.
func judgeGalera(a answers, o options, f *driver.Facts) {
	own := a.Own
	members, listed := own.componentSize(), own.listedNodes()
	size := own.galeraSize(o.size)
	f.StoreID = own.Variables["wsrep_node_name"]
	own.identifyInGalera(f)
	f.Shards[0].ID = cmp.Or(o.shard, own.Variables["wsrep_cluster_name"])
	f.Shards[0].MinHealthyCopies = size/2 + 1
	f.Attributes["topology"], f.Attributes["cluster_size"], f.Attributes["desync"] = "galera", members, own.is("wsrep_desync")
	f.Attributes["receive_queue"], f.Attributes["flow_control"] = own.number("wsrep_local_recv_queue"), own.is("wsrep_flow_control_requested")
	if rival := findOtherComponent(own, a.Absent); rival != nil { // the repair needs a stop, so the node is not marked as unsafe to stop
		f.Degrade(wire.StatusUnhealthy, "it is in a cluster of its own, apart from the primary component of %s; %s", rival.Address,
			advice.New("check its %s", clusterAddress))
		return
	}
	if why := own.cannotRejoin(o.size); why != nil {
		f.Mark(driver.Unsupported, "%s", why)
		return
	}
	if listed == 0 {
		f.HandOverMode = driver.Alone
	}
	f.Mark(driver.Downtime, "%s", own.blockedDonor(size))

	switch state := own.Variables["wsrep_local_state_comment"]; {
	case !own.inPrimaryComponent():
		f.Degrade(wire.StatusUnhealthy, "it is not in the primary component")
		f.Mark(driver.Unsafe, "it is not in the primary component, so it may find no cluster to rejoin after a restart")
		return
	case strings.HasPrefix(state, "Join"):
		f.Degrade(wire.StatusJoining, "it is catching up with the cluster (%s)", state)
		f.Mark(driver.Unsafe, "it is catching up with the cluster")
	case own.is("wsrep_desync"):
		f.Degrade(wire.StatusUnhealthy, "it is desynced (wsrep_desync)")
		f.AddWork(record.WorkBackup, time.Time{}, "the node was desynced, perhaps for a backup",
			"If no backup is running, run SET GLOBAL wsrep_desync = OFF on the node.")
	case strings.HasPrefix(state, "Donor"):
		f.Degrade(wire.StatusUnhealthy, "it is a donor, or is locked for a backup")
		f.Mark(driver.Unsafe, "a joining node or a backup is copying data from this node") // a donor takes the same locks as a backup
	case !own.isSynced():
		f.Degrade(wire.StatusUnhealthy, "the node does not accept queries: its state is %s, and wsrep_reject_queries is %s", state, own.Variables["wsrep_reject_queries"])
	}

	others := summarizeNodes(own, a.Nodes)
	needed := min(size/2+1, size-1)
	switch {
	case own.isLastNode():
		f.Mark(driver.Unsafe, lastNode)
	case listed > 0 && others.healthy < needed:
		f.Mark(driver.Unsafe, "the cluster of %d needs %d other synced nodes, and has %d%s", size, needed, others.healthy, strings.Join(others.faults, ""))
	}
	if others.cutOff {
		f.Degrade(wire.StatusUnhealthy, "its lag cannot be measured%s", strings.Join(others.faults, ""))
		return
	}
	f.Shards[0].Lag = a.NodeLag.Lag
	if behind := a.NodeLag.Behind; behind != "" {
		f.Degrade(wire.StatusUnhealthy, "%s", strings.Replace(behind, "its primary", "the cluster", 1))
	}
}

// blockedDonor returns a warning if this node's return could block the only other data node. The joining node chooses the method.
func (s *server) blockedDonor(size int) string {
	const ifNeeded = "if it needs a full state transfer after the stop, "
	switch method := s.Variables["wsrep_sst_method"]; {
	case len(s.dataNodes()) != 2 || s.componentSize() < size, slices.Contains([]string{"mariabackup", "mariadb-backup", "xtrabackup", "xtrabackup-v2"}, method):
		return ""
	case slices.Contains([]string{"rsync", "rsync_wan", "mysqldump"}, method):
		return ifNeeded + method + " blocks writes on the only other data node; wsrep_sst_method = mariabackup avoids that"
	}
	return ifNeeded + "its custom wsrep_sst_method may block writes on the only other data node"
}

func (s *server) componentSize() int { return int(s.number("wsrep_cluster_size")) }

// galeraSize returns how many members the cluster should have. The configured size is 0 if the option is not set.
// wsrep_cluster_size is only a lower bound, because it shrinks whenever a node leaves.
func (s *server) galeraSize(configured int) int {
	return max(s.componentSize(), cmp.Or(configured, s.listedNodes()))
}

// cannotRejoin returns why the node's configuration would keep it out of its cluster after a restart, or nil if it can rejoin.
func (s *server) cannotRejoin(configuredSize int) error {
	switch {
	case s.listedNodes() == 0 && s.number("wsrep_cluster_size") > 1:
		return fmt.Errorf("its wsrep_cluster_address names no node, so it would not join its cluster again; %w", advice.New("%s", s.adviseClusterAddress()))
	case s.galeraSize(configuredSize) == 1 && s.isLastNode():
		return errors.New(lastNode)
	}
	return nil
}

// identifyInGalera adds the cluster's identity and its members. A member's ID is its address. Arbitrators are not listed.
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
	if !s.isGalera() || !s.inPrimaryComponent() {
		return ""
	}
	return s.Variables["wsrep_cluster_state_uuid"]
}

// findDonor returns the address of a state transfer donor that lists the joining node as a member, or "" if there is no such donor.
func findDonor(joiner string, nodes []reply) string {
	for _, r := range nodes {
		s := r.Server
		if s != nil && strings.HasPrefix(s.Variables["wsrep_local_state_comment"], "Donor") && !s.is("wsrep_desync") &&
			slices.Contains(s.galeraMembers(), joiner) {
			return r.Address
		}
	}
	return ""
}

// nodeSummary describes the other members of a component.
type nodeSummary struct {
	healthy int      // counts the synced nodes, and the members without an address, such as arbitrators
	faults  []string // one entry per unhealthy node, each starting with "; "
	newest  int64    // the newest transaction that a synced node has committed, or that this node has received
	cutOff  bool     // true if other nodes were queried and all were unreachable; a refused connection counts as reachable
}

func summarizeNodes(own *server, nodes []reply) nodeSummary {
	_, unnamed := own.galeraPeers()
	n := nodeSummary{healthy: unnamed, cutOff: len(nodes) > 0}
	n.newest = max(0, own.number("wsrep_last_committed")+own.number("wsrep_local_recv_queue"))
	for _, r := range nodes {
		n.cutOff = n.cutOff && r.err() != nil && !r.Refused
		switch {
		case r.Refused:
			n.faults = append(n.faults, "; "+r.Address+" is joining or down")
		case r.err() != nil:
			n.faults = append(n.faults, "; "+r.Address+" cannot be queried: "+r.err().Error())
		case r.Server.Variables["wsrep_cluster_state_uuid"] != own.Variables["wsrep_cluster_state_uuid"]:
			n.faults = append(n.faults, "; "+r.Address+" is in another cluster")
		case !r.Server.isSynced():
			n.faults = append(n.faults, "; "+r.Address+" is not synced")
		default:
			n.healthy++
			n.newest = max(n.newest, r.Server.number("wsrep_last_committed"))
		}
	}
	return n
}

func (s *server) inPrimaryComponent() bool { return s.Variables["wsrep_cluster_status"] == "Primary" }

func (s *server) isSynced() bool {
	return s.inPrimaryComponent() && s.Variables["wsrep_local_state_comment"] == "Synced" && s.is("wsrep_ready") &&
		s.Variables["wsrep_reject_queries"] == "NONE"
}

// isLastNode reports whether two conditions hold: this is the only data node in the primary component, and it is configured to join
// other nodes when it starts.
func (s *server) isLastNode() bool {
	return s.inPrimaryComponent() && len(s.dataNodes()) <= 1 && s.listedNodes() > 0
}

// listedNodes counts the nodes in wsrep_cluster_address. If the list is empty, every start bootstraps a new cluster.
func (s *server) listedNodes() int { return countNodes(s.Variables[clusterAddress]) }

func countNodes(address string) int { return len(splitNodes(address)) }

func splitNodes(address string) []string {
	list, _, _ := strings.Cut(strings.TrimPrefix(address, "gcomm://"), "?")
	return strings.FieldsFunc(list, func(r rune) bool { return r == ',' || r == ' ' })
}

// dataNodes returns the members of the component without the arbitrators.
func (s *server) dataNodes() []string {
	return slices.DeleteFunc(s.galeraMembers(), func(address string) bool { return address == arbitrator })
}

// incomingAddress returns this node's entry in wsrep_incoming_addresses, or "" if the node has no address.
func (s *server) incomingAddress() string {
	if all, index := s.galeraMembers(), s.number("wsrep_local_index"); index >= 0 && index < int64(len(all)) && all[index] != noAddress {
		return all[index]
	}
	return ""
}

func (s *server) galeraMembers() []string {
	return strings.Split(s.Variables["wsrep_incoming_addresses"], ",")
}

// galeraPeers returns the client addresses of the other members of the component, and the number of members without an address.
func (s *server) galeraPeers() (addresses []string, unnamed int) {
	for i, address := range s.galeraMembers() {
		host, port, err := net.SplitHostPort(address)
		switch {
		case int64(i) == s.number("wsrep_local_index"):
		case err != nil:
			unnamed++
		case port == "0": // the node reports only its host, so assume that it uses this node's port
			addresses = append(addresses, net.JoinHostPort(host, s.Variables["port"]))
		default:
			addresses = append(addresses, address)
		}
	}
	return addresses, unnamed
}
