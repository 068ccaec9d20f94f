package checkup

import (
	"context"
	"net"
	"net/url"
	"slices"
	"sync"

	"github.com/replicante-io/playbooks/record"
)

// Redundancy checks only whether replicore, etcd and MongoDB could each spare a machine. It returns nil if that is unknown.
func (e *Examiner) Redundancy(ctx context.Context, replicas []Replica) *record.Redundancy {
	ctx, cancel := context.WithTimeout(ctx, answerTimeout)
	defer cancel()
	answers := make([]answer, len(replicas))
	var etcdGaps, storeGaps []record.RedundancyGap
	var all sync.WaitGroup
	if e.StoreVoters != nil {
		for i, replica := range replicas {
			all.Go(func() { answers[i] = ask(ctx, replica) })
		}
		all.Go(func() {
			_, voters, err := e.EtcdVoters(ctx)
			etcdGaps = quorumGaps(record.PartEtcd, voters, err)
		})
		all.Go(func() {
			voters, err := e.StoreVoters(ctx)
			storeGaps = quorumGaps(record.PartMongoDB, voters, err)
		})
	}
	all.Wait()
	return e.redundancy(replicas, answers, append(etcdGaps, storeGaps...))
}

// redundancy adds the replicas to the gaps of the other parts.
func (e *Examiner) redundancy(replicas []Replica, answers []answer, others []record.RedundancyGap) *record.Redundancy {
	switch {
	case e.StoreVoters != nil:
		serving := slices.DeleteFunc(replicaVoters(replicas, answers), func(v record.Voter) bool { return !v.Serves })
		return &record.Redundancy{Gaps: append([]record.RedundancyGap{}, slices.Concat(replicaGaps(replicas, answers), others)...), Replicas: len(serving)}
	case e.StoreKind == "sqlite":
		return &record.Redundancy{Gaps: []record.RedundancyGap{{Part: record.PartSQLite}}}
	}
	return nil
}

// quorumGaps checks etcd or MongoDB, given the result of listing its voters. Its result has at most one gap.
func quorumGaps(part string, voters []record.Voter, err error) []record.RedundancyGap {
	if err != nil {
		return []record.RedundancyGap{{Part: part, NotChecked: record.CleanText(record.WithoutLogins(err.Error()), 300)}}
	}
	majority := len(voters)/2 + 1
	return gapsOf(part, voters, func(left []record.Voter) bool {
		return len(left) >= majority && withData(left) >= min(majority, withData(voters))
	})
}

func withData(voters []record.Voter) int {
	return len(slices.DeleteFunc(slices.Clone(voters), func(v record.Voter) bool { return v.Arbiter }))
}

// gapsOf removes each machine in turn, and asks whether the members that still serve are enough.
func gapsOf(part string, members []record.Voter, enough func(left []record.Voter) bool) []record.RedundancyGap {
	gap := record.RedundancyGap{Part: part}
	for _, member := range members {
		if !member.Serves {
			gap.Down = append(gap.Down, record.WithoutLogins(member.Address))
		}
		lost := machineOf(member.Address)
		left := slices.DeleteFunc(slices.Clone(members), func(v record.Voter) bool { return !v.Serves || machineOf(v.Address) == lost })
		if !enough(left) && !slices.Contains(gap.Names, lost) {
			gap.Names = append(gap.Names, lost)
		}
	}
	gap.Count = len(gap.Names)
	if gap.Count == 0 {
		return nil
	}
	slices.Sort(gap.Names)
	return []record.RedundancyGap{gap}
}

// machineOf returns the host of a URL or of HOST:PORT. All loopback addresses are one machine.
func machineOf(address string) string {
	host := (&url.URL{Host: record.ServerAddress(address)}).Hostname()
	if host == "" || net.ParseIP(host).IsLoopback() {
		return "localhost"
	}
	return host
}

func replicaVoters(replicas []Replica, answers []answer) []record.Voter {
	members := make([]record.Voter, len(replicas))
	for i, a := range answers {
		members[i] = record.Voter{Address: replicas[i].URL, Serves: a.err == nil && len(a.NotReady) == 0}
	}
	return members
}

func replicaGaps(replicas []Replica, answers []answer) []record.RedundancyGap {
	return gapsOf(record.PartReplicore, replicaVoters(replicas, answers), func(left []record.Voter) bool { return len(left) > 0 })
}

// agentCount collects the agents that would not find the control plane after the loss of one machine.
type agentCount struct {
	servers    map[string]server // by record.ServerAddress
	single     []string          // the first few
	count      int
	notChecked string
}

// server is a replica or a member of etcd.
type server struct {
	machine string
	serves  bool
	// alone is true if no other machine serves. That is a gap of the servers, which no agent's file can close.
	alone bool
}

// addServers adds all replicas, or all members of etcd. Call it before add.
func (c *agentCount) addServers(members []record.Voter) {
	if c.servers == nil {
		c.servers = map[string]server{}
	}
	for _, m := range members {
		machine := machineOf(m.Address)
		others := slices.ContainsFunc(members, func(v record.Voter) bool { return v.Serves && machineOf(v.Address) != machine })
		c.servers[record.ServerAddress(m.Address)] = server{machine: machine, serves: m.Serves, alone: !others}
	}
}

// add checks an agent. An address that no server has proves nothing, because it may be dead, or a second name of the same server.
func (c *agentCount) add(n *record.Node) {
	const maxNames = 10
	machines, alone, unmatched := map[string]bool{}, false, ""
	for _, address := range n.KnownServers {
		if s, matched := c.servers[address]; !matched {
			unmatched = address
		} else if s.serves {
			machines[s.machine], alone = true, s.alone
		}
	}
	switch name, several := n.ClusterID+"/"+n.NodeID, len(n.KnownServers) > 1; {
	case !n.Present || n.Disabled || len(machines) > 1 || several && alone:
	case len(n.KnownServers) == 0:
		c.notChecked = name + " does not report which servers it knows"
	case several && unmatched != "":
		c.notChecked = name + " relies on " + unmatched + ", which no running server advertises"
	default:
		c.count++
		if c.count <= maxNames {
			c.single = append(c.single, name)
		}
	}
}

func (c *agentCount) gaps() (gaps []record.RedundancyGap) {
	if c.count > 0 {
		gaps = append(gaps, record.RedundancyGap{Part: record.PartAgents, Names: c.single, Count: c.count})
	}
	if c.notChecked != "" {
		gaps = append(gaps, record.RedundancyGap{Part: record.PartAgents, NotChecked: c.notChecked})
	}
	return gaps
}
