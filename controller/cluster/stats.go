package cluster

import "github.com/replicante-io/playbooks/record"

// Stats counts the known nodes of a cluster.
type Stats struct {
	Status  map[record.Status]int
	Present int // the number of nodes that have a key in etcd
	// OutOfService counts the nodes that are locked by a run or are not HEALTHY.
	OutOfService int
}

// Stats counts the known nodes by cluster, from memory.
func (v *Inventory) Stats(capacity *Capacity) map[string]Stats {
	v.mu.Lock()
	defer v.mu.Unlock()
	stats := make(map[string]Stats, len(v.nodes))
	for cluster, nodes := range v.nodes {
		s := Stats{Status: map[record.Status]int{}}
		locked := capacity.locked(cluster)
		for id, known := range nodes {
			known = v.shown(known)
			s.Status[known.Status]++
			if known.Present {
				s.Present++
			}
			if locked[id] || known.Status != record.StatusHealthy {
				s.OutOfService++
			}
		}
		stats[cluster] = s
	}
	return stats
}
