package machine

import (
	"path/filepath"
	"slices"
	"strings"

	"github.com/prometheus/procfs"
)

// quorumServices maps the identity of a process to the service that the process is a member of.
var quorumServices = map[string]string{
	"etcd": "etcd", "consul": "Consul", "java org.apache.zookeeper.server.quorum.QuorumPeerMain": "ZooKeeper",
}

// QuorumMembers returns the processes that are members of etcd, Consul or ZooKeeper, with the name of that service.
func QuorumMembers() map[int]string {
	members := map[int]string{}
	all, _ := procfs.AllProcs()
	for _, p := range all {
		if name := quorumServices[identity(p.PID)]; name != "" && (name != "Consul" || isConsulServer(p.PID)) {
			members[p.PID] = name
		}
	}
	return members
}

// isConsulServer distinguishes a server from a client, which runs the same program but has no vote and no Raft log.
func isConsulServer(pid int) bool {
	return slices.ContainsFunc(openFiles(pid), func(path string) bool { return strings.Contains(path, "/raft/") })
}

// OfControlPlane reports whether a process is the etcd or the MongoDB that replicore apply has set up, and so no datastore of the user.
func OfControlPlane(pid int) bool {
	args, _ := CommandLine(pid)
	return Service(pid) == "replicore-etcd.service" || slices.ContainsFunc(args, func(arg string) bool { return filepath.Base(arg) == "replicore-mongod.conf" })
}
