package checkup

import (
	"context"
	"net"
	"net/url"
	"slices"
	"strings"

	"github.com/replicante-io/playbooks/record"
)

// quorumGaps checks etcd or MongoDB. Its result has at most one gap.
func quorumGaps(ctx context.Context, part string, list func(context.Context) ([]record.Voter, error)) []record.RedundancyGap {
	voters, err := list(ctx)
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
	if !strings.Contains(address, "://") {
		address = "//" + address
	}
	parsed, err := url.Parse(address)
	if err != nil || parsed.Hostname() == "" || net.ParseIP(parsed.Hostname()).IsLoopback() {
		return "localhost"
	}
	return strings.ToLower(parsed.Hostname())
}

func replicaGaps(replicas []Replica, answers []answer) []record.RedundancyGap {
	members := make([]record.Voter, len(replicas))
	for i, a := range answers {
		members[i] = record.Voter{Address: replicas[i].URL, Serves: a.err == nil && len(a.NotReady) == 0}
	}
	return gapsOf(record.PartReplicore, members, func(left []record.Voter) bool { return len(left) > 0 })
}

// agentCount collects the agents that would not find the control plane after the loss of one machine.
type agentCount struct {
	single     []string // the first few
	count      int
	notChecked string
}

func (c *agentCount) add(n *record.Node) {
	const maxNames = 10
	switch {
	case !n.Present || n.Disabled:
	case n.KnownServers <= 0:
		c.notChecked = "older versions do not report how many servers they know"
	case n.KnownServers == 1:
		c.count++
		if c.count <= maxNames {
			c.single = append(c.single, n.ClusterID+"/"+n.NodeID)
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
