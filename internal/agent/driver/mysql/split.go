package mysql

import (
	"cmp"
	"net"
	"regexp"
	"slices"
	"strings"

	"github.com/replicante-io/playbooks/internal/agent/driver"
	"github.com/replicante-io/playbooks/record"
)

const (
	repairReplica = "Make the node read-only, and load a copy of the other side's data into it. Then make it a replica of the other side's primary."
	repairGalera  = "List all nodes in the node's " + clusterAddress + ", and remove " + newCluster + ". Stop the node, delete its grastate.dat " +
		"and galera.cache, and start it. It then replaces its data with a copy from the other side."
)

// relatives are the servers that have been in the same replication topology or Galera cluster as this server. The agent saves them on
// disk, because neither a promoted replica nor a bootstrapped Galera node keeps a trace of them. GTIDs are no substitute: unrelated
// MariaDB servers have equal GTIDs, and so do clones of one MySQL image.
type relatives struct {
	Sources []string `json:"sources,omitempty"` // the identities of the servers from which this server has replicated
	Nodes   []string `json:"nodes,omitempty"`   // the client addresses of other Galera nodes
}

// with returns the relatives after a status check.
func (known relatives) with(a answers, configuredSize int) relatives {
	const maxSources, maxNodes = record.MaxOrigins - 2, 32
	replica := a.Own
	for _, source := range a.Sources {
		if source.err() != nil || !replica.follows(source.Server.id()) {
			break
		}
		replica = source.Server
		known.Sources = addNewest(known.Sources, maxSources, replica.identity())
	}
	if own := a.Own; own.galeraMark() != "" {
		peers, _ := own.galeraPeers()
		if size := cmp.Or(configuredSize, own.listedNodes()); configuredSize == 1 || size > 1 && own.componentSize() >= size {
			known.Nodes = nil // the cluster is complete, so any other node has been retired
		}
		known.Nodes = addNewest(known.Nodes, maxNodes, peers...)
	}
	return known
}

// addNewest returns the list with the values that it lacks. Beyond the limit, the oldest values are dropped.
func addNewest(list []string, limit int, values ...string) []string {
	for _, value := range values {
		if !slices.Contains(list, value) {
			list = append(slices.Clip(list), value)
		}
	}
	return list[max(0, len(list)-limit):]
}

// identity extends the server's mark, so that it differs even on two machines with the same hostname.
func (s *server) identity() string {
	return s.mark() + "/" + cmp.Or(s.Variables["server_uuid"], s.Variables["server_uid"])
}

// judgeSide reports the side of a server that takes writes.
func judgeSide(a answers, f *driver.Facts) {
	switch own, shard := a.Own, f.Shards[0].ID; {
	case own.isReadOnly(), own.link() != nil:
	case own.isGroup():
		f.Side = own.groupSide(shard)
	case !own.isGalera():
		f.Side = &record.Side{Shard: shard, ID: own.identity(), Size: 1 + len(a.Replicas), Repair: repairReplica,
			Origins: append([]string{own.identity()}, a.FormerSources...)}
	case own.hasJoined() && own.Variables["wsrep_reject_queries"] == "NONE":
		origins := []string{own.galeraMark()}
		if rival := findOtherComponent(own, a.Absent); rival != nil {
			origins = append(origins, rival.Server.galeraMark())
		}
		origins = append(origins, own.groupAddresses()...)
		f.Side = &record.Side{Shard: shard, ID: own.componentID(), Size: own.componentSize(), Repair: repairGalera,
			Origins: addNewest(nil, len(origins), origins...)}
	}
}

// hasJoined reports whether a Galera node is in a primary component, and has that component's data.
func (s *server) hasJoined() bool {
	return s.galeraMark() != "" && slices.Contains([]string{"Synced", "Donor/Desynced"}, s.Variables["wsrep_local_state_comment"])
}

// componentID is equal on all nodes of a primary component. The cluster's UUID is not enough, because a bootstrap keeps it. So the
// ID adds the lowest address of a member, which changes only when that member leaves or joins.
func (s *server) componentID() string {
	nodes := s.dataNodes()
	named := slices.DeleteFunc(slices.Clone(nodes), func(address string) bool { return address == noAddress })
	switch {
	case len(named) > 0:
		return s.galeraMark() + "/" + slices.Min(named)
	case len(nodes) <= 1:
		return s.galeraMark() + "/" + s.identity()
	}
	return s.galeraMark()
}

var baseOption = regexp.MustCompile(`\b(base_host|base_port) = ([\w.:\[\]-]+);`)

// keepBaseAddress replaces wsrep_provider_options, which can hold secrets, with the two options that make up the node's group address.
func (f fields) keepBaseAddress() {
	for _, found := range baseOption.FindAllStringSubmatch(f["wsrep_provider_options"], 2) {
		f[found[1]] = found[2]
	}
	delete(f, "wsrep_provider_options")
}

// groupAddresses returns the addresses for group communication of this node, and of the nodes that it lists. They link a node that
// has bootstrapped a cluster with a new UUID to the nodes that still list it.
func (s *server) groupAddresses() (addresses []string) {
	hostname, ownPort := s.Variables["hostname"], s.Variables["base_port"]
	add := func(host, port string) {
		if driver.IsLoopback(host) {
			host = hostname
		}
		if !driver.IsLoopback(host) && port != "" {
			addresses = append(addresses, net.JoinHostPort(host, port))
		}
	}
	add(strings.Trim(s.Variables["base_host"], "[]"), ownPort)
	add(hostname, ownPort)
	for _, node := range splitNodes(s.Variables[clusterAddress]) {
		host, port := splitHost(node)
		add(host, cmp.Or(port, ownPort))
	}
	return addresses
}

// splitHost splits an address whose port is optional.
func splitHost(address string) (host, port string) {
	host, port, err := net.SplitHostPort(address)
	if err != nil {
		return strings.Trim(address, "[]"), ""
	}
	return host, port
}

// absentNodes returns the client addresses of the nodes outside a node's primary component, unless they are too few to form a component
// as large as this node's. If the driver has never seen another node, it assumes that the listed hosts use this node's port.
func (known relatives) absentNodes(own *server) []string {
	peers, _ := own.galeraPeers()
	absent := slices.DeleteFunc(slices.Clone(known.Nodes), func(address string) bool { return slices.Contains(peers, address) })
	if len(known.Nodes) == 0 && len(own.dataNodes()) == 1 {
		for _, node := range splitNodes(own.Variables[clusterAddress]) {
			if host, _ := splitHost(node); !driver.IsLoopback(host) {
				absent = append(absent, net.JoinHostPort(host, own.Variables["port"]))
			}
		}
	}
	if len(absent) < len(own.dataNodes()) {
		return nil
	}
	return absent
}

// findOtherComponent returns a node in another primary component of the same cluster that is at least as large as this node's, or nil.
// A node that lists this node as a member does not count: one of the two answers is just older than the other.
func findOtherComponent(own *server, absent []reply) *reply {
	for _, r := range absent {
		if s := r.Server; r.err() == nil && s.hasJoined() && s.Variables["wsrep_cluster_name"] == own.Variables["wsrep_cluster_name"] &&
			s.identity() != own.identity() && s.componentID() != own.componentID() && s.componentSize() >= own.componentSize() &&
			!slices.Contains(s.dataNodes(), own.incomingAddress()) {
			return &r
		}
	}
	return nil
}
