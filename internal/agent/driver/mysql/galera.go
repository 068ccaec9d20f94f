package mysql

import (
	"cmp"
	"errors"
	"fmt"
	"net"
	"slices"
	"strings"
	"time"

	"github.com/replicante-io/playbooks/agent/wire"
	"github.com/replicante-io/playbooks/internal/agent/driver"
	"github.com/replicante-io/playbooks/internal/agent/reason"
	"github.com/replicante-io/playbooks/record"
)

const lastNode = "it is the last node of its Galera cluster, and would not start again without a bootstrap"

// wsrep_incoming_addresses has these special entries for an arbitrator, and for a node that could not determine its own address.
const (
	arbitrator = ""
	noAddress  = "AUTO"
)

// judgeGalera judges a Galera node. Every node accepts writes, so a node has no role and nothing to hand over. The argument
// "disconnected" is how long the node has been out of its group.
func judgeGalera(a answers, o options, disconnected time.Duration, f *driver.Facts) {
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
		f.Degrade(wire.StatusUnhealthy, reason.New(record.ReasonSecondPrimary, "it is in a cluster of its own, apart from the primary component of %s", reason.Named(rival.Address)).
			Advise("check its %s", clusterAddress))
		return
	}
	if why := own.cannotRejoin(o.size); why != nil {
		f.Mark(driver.Unsupported, why)
		return
	}
	if listed == 0 {
		f.HandOverMode = driver.Alone
	}
	f.Mark(driver.Downtime, own.blockedDonor(size))

	lagging := a.Activity.explainLag // gives a lag the key of its cause
	switch state := own.Variables["wsrep_local_state_comment"]; {
	case state == "Inconsistent" || disconnected > giveUpAfter:
		judgeDeparted(a, state == "Inconsistent", f)
		return
	case !own.inPrimaryComponent():
		f.Degrade(wire.StatusUnhealthy, outsideComponent(a.Nodes, "it is not in the primary component"))
		f.Mark(driver.Unsafe, outsideComponent(a.Nodes, "it is not in the primary component, so it may find no cluster to rejoin after a restart"))
		return
	case strings.HasPrefix(state, "Join"):
		f.Degrade(wire.StatusJoining, reason.New(record.ReasonSyncing, "it is catching up with the cluster (%s)", state))
		f.Mark(driver.Unsafe, reason.New(record.ReasonSyncing, "it is catching up with the cluster"))
		lagging = func(lag *reason.Reason) *reason.Reason { return reason.New(record.ReasonSyncing, "%w", lag) }
	case own.is("wsrep_desync"):
		f.Degrade(wire.StatusUnhealthy, driver.WorkReason(record.WorkBackup, reason.Text("it is desynced (wsrep_desync)")))
		f.AddWork(record.WorkBackup, time.Time{}, reason.Errorf("the node was desynced, perhaps for a backup").
			Advise("If no backup is running, run SET GLOBAL wsrep_desync = OFF on the node."))
		lagging = func(lag *reason.Reason) *reason.Reason { return driver.WorkReason(record.WorkBackup, lag) }
	case strings.HasPrefix(state, "Donor"):
		f.Degrade(wire.StatusUnhealthy, reason.New(record.ReasonFeedsMember, "it is a donor, or is locked for a backup"))
		f.Mark(driver.Unsafe, reason.New(record.ReasonFeedsMember, "a joining node or a backup is copying data from this node")) // a donor takes the same locks as a backup
		lagging = func(lag *reason.Reason) *reason.Reason { return reason.New(record.ReasonFeedsMember, "%w", lag) }
	case !own.isSynced():
		f.Degrade(wire.StatusUnhealthy, reason.New(record.ReasonRefusesQueries, "the node does not accept queries: its state is %s, and wsrep_reject_queries is %s",
			state, own.Variables["wsrep_reject_queries"]))
	}

	others := summarizeNodes(own, a.Nodes)
	needed := min(size/2+1, size-1)
	key := record.ReasonQuorumAtRisk
	if others.cutOff {
		key = record.ReasonMembersUnknown
	}
	switch {
	case own.isLastNode():
		f.Mark(driver.Unsafe, reason.New(record.ReasonLastCopy, lastNode).Lacking(1))
	case listed > 0 && others.healthy < needed:
		f.Mark(driver.Unsafe, others.explain(reason.New(key, "the cluster of %d needs %d other synced nodes, and has %d", size, needed, others.healthy),
			needed-others.healthy, size-members))
	}
	if others.cutOff {
		f.Degrade(wire.StatusUnhealthy, others.explain(reason.New(key, "its lag cannot be measured"), 1, 0))
		return
	}
	f.Shards[0].Lag = a.NodeLag.Lag
	if lag := a.NodeLag.problem(); lag != nil {
		stuck := map[bool]string{true: notApplied, false: notReceived}[own.number("wsrep_local_recv_queue") > 0]
		f.Degrade(wire.StatusUnhealthy, lagging(reason.Errorf("%w; %s", lag, stuck)))
	}
}

// judgeDeparted judges a node that has left its group for good. Unlike a node that is cut off, it does not try to return.
func judgeDeparted(a answers, inconsistent bool, f *driver.Facts) {
	why := reason.New(record.ReasonNotMember, "it has left its Galera cluster, and does not try to join it again").Advise("find the cause in its log, and restart it")
	if inconsistent {
		why = reason.New(record.ReasonNotMember, "it has left its Galera cluster, because its data differs from that of the other nodes").
			Advise("restart it; it then replaces its data with a copy from another node")
	}
	f.Degrade(wire.StatusUnhealthy, why)
	if len(a.Nodes) == 0 || lostQuorum(a.Nodes) {
		f.Mark(driver.Unsafe, outsideComponent(a.Nodes, "it is not in the primary component, so it may find no cluster to rejoin after a restart"))
	}
}

// lostQuorum reports whether other nodes were asked, and none of them is in a primary component.
func lostQuorum(nodes []reply) bool {
	return len(nodes) > 0 && !slices.ContainsFunc(nodes, func(r reply) bool { return r.Server != nil && r.Server.inPrimaryComponent() })
}

// outsideComponent returns a reason of a node that is in no primary component, given the other nodes of its last one. Galera restores a
// lost component only when all of them are back.
func outsideComponent(nodes []reply, cause string) *reason.Reason {
	if !lostQuorum(nodes) {
		return reason.New(record.ReasonNoLeader, "%s", cause)
	}
	var down []reason.Member
	for _, r := range nodes {
		if r.down() {
			down = append(down, reason.Down(r.Address))
		}
	}
	return reason.New(record.ReasonNoQuorum, "%s", cause).About(down...).Lacking(len(down))
}

// blockedDonor returns a warning if this node's return could block the only other data node. The joining node chooses the method.
func (s *server) blockedDonor(size int) *reason.Reason {
	const setting, ifNeeded = "wsrep_sst_method", "if it needs a full state transfer after the stop, "
	switch method := s.Variables[setting]; {
	case len(s.dataNodes()) != 2 || s.componentSize() < size, slices.Contains([]string{"mariabackup", "mariadb-backup", "xtrabackup", "xtrabackup-v2"}, method):
		return nil
	case slices.Contains([]string{"rsync", "rsync_wan", "mysqldump"}, method):
		return reason.New(record.ReasonNoSpare, ifNeeded+"%s blocks writes on the only other data node", method).On(setting).
			Advise("wsrep_sst_method = mariabackup avoids that")
	}
	return reason.New(record.ReasonNoSpare, ifNeeded+"its custom wsrep_sst_method may block writes on the only other data node").On(setting)
}

func (s *server) componentSize() int { return int(s.number("wsrep_cluster_size")) }

// galeraSize returns how many members the cluster should have. The configured size is 0 if the option is not set.
// wsrep_cluster_size is only a lower bound, because it shrinks whenever a node leaves.
func (s *server) galeraSize(configured int) int {
	return max(s.componentSize(), cmp.Or(configured, s.listedNodes()))
}

// cannotRejoin returns why the node's configuration would keep it out of its cluster after a restart, or nil if it can rejoin.
func (s *server) cannotRejoin(configuredSize int) *reason.Reason {
	switch {
	case s.listedNodes() == 0 && s.number("wsrep_cluster_size") > 1:
		return reason.New(record.ReasonUnsupported, "its wsrep_cluster_address names no node, so it would not join its cluster again").On(clusterAddress).
			Advise("%s", s.adviseClusterAddress())
	case s.galeraSize(configuredSize) == 1 && s.isLastNode():
		return reason.New(record.ReasonUnsupported, lastNode).On("last node")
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
			if host, port, _ := net.SplitHostPort(address); port == "0" { // see galeraPeers
				f.Aliases = []string{net.JoinHostPort(host, s.Variables["port"])}
			}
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
	healthy int         // counts the synced nodes, and the members without an address, such as arbitrators
	faults  []nodeFault // one entry per unhealthy node
	newest  int64       // the newest transaction that a synced node has committed, or that this node has received
	cutOff  bool        // true if other nodes were queried and all were unreachable; a refused connection counts as reachable
}

type nodeFault struct {
	node reason.Member
	what error // a sentence without its subject
}

// explain adds the faults to a reason that would end with "lacks" more synced nodes. The argument "left" counts the nodes that have left
// the component. They have no names, so a reason that needs one of them gives only the count.
func (n nodeSummary) explain(why *reason.Reason, lacks, left int) *reason.Reason {
	repairable := 0
	for _, fault := range n.faults {
		if fault.node.State != "" {
			repairable++
		}
	}
	for _, fault := range n.faults {
		if repairable < lacks {
			fault.node = reason.Named(fault.node.Name)
		}
		why = reason.Errorf("%w; %s %w", why, fault.node, fault.what)
	}
	if repairable+left < lacks {
		return why
	}
	return why.Lacking(lacks)
}

func summarizeNodes(own *server, nodes []reply) nodeSummary {
	_, unnamed := own.galeraPeers()
	n := nodeSummary{healthy: unnamed, cutOff: len(nodes) > 0}
	n.newest = max(0, own.number("wsrep_last_committed")+own.number("wsrep_local_recv_queue"))
	for _, r := range nodes {
		n.cutOff = n.cutOff && r.err() != nil && !r.Refused
		switch {
		case r.Refused:
			n.faults = append(n.faults, nodeFault{reason.Unfit(r.Address), errors.New("is joining or down")})
		case r.err() != nil:
			n.faults = append(n.faults, nodeFault{r.blame(r.Address), fmt.Errorf("cannot be queried: %w", r.err())})
		case r.Server.Variables["wsrep_cluster_state_uuid"] != own.Variables["wsrep_cluster_state_uuid"]:
			n.faults = append(n.faults, nodeFault{reason.Unfit(r.Address), errors.New("is in another cluster")})
		case !r.Server.isSynced():
			n.faults = append(n.faults, nodeFault{reason.Unfit(r.Address), errors.New("is not synced")})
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
