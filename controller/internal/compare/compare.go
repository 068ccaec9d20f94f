// Package compare finds the versions, attributes and settings in which the nodes of a cluster differ.
package compare

import (
	"cmp"
	"context"
	"encoding/json"
	"maps"
	"net"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/replicante-io/playbooks/controller/internal/restartimpact"
	"github.com/replicante-io/playbooks/record"
)

const (
	// maxAsked limits the agents that are asked for settings, and timeout is how long they have.
	maxAsked = 200
	timeout  = 6 * time.Second
	// maxNames limits the different attributes, and the different settings, that are compared.
	maxNames = 2000
)

// agents asks the agents of nodes. The results omit the nodes whose agents do not respond.
type agents interface {
	AskSettings(ctx context.Context, nodes []record.Node) map[string]record.Settings
	AskRestarts(ctx context.Context, nodes []record.Node, inPlace map[string]bool) map[string]*record.StartReport
}

// Facts compares the versions and attributes of nodes. It sorts the nodes, and asks no agent.
func Facts(nodes []record.Node) record.Differences { return factsOf(nodes).finish() }

// WithSettings is like Facts. It also asks the agents for their servers' settings, and for what a restart would change.
func WithSettings(ctx context.Context, a agents, nodes []record.Node) record.Differences {
	t := factsOf(nodes)
	asked := nodes[:min(len(nodes), maxAsked)]
	var predicting sync.WaitGroup
	predicting.Go(func() { t.Restart, t.Harms = restartimpact.ForNodes(ctx, a, asked) })
	reading, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	answers := a.AskSettings(reading, slices.DeleteFunc(slices.Clone(asked), func(n record.Node) bool { return !restartimpact.CanAsk(&n, record.FeatureSettings) }))
	predicting.Wait()

	gaps := map[string]*record.StartReport{}
	for i := range nodes {
		answer, answered := answers[nodes[i].NodeID]
		gap := &record.StartReport{NotChecked: answer.NotChecked}
		if i >= maxAsked {
			gap.NotChecked = "only the first " + strconv.Itoa(maxAsked) + " nodes are asked"
		} else if !answered {
			gap = restartimpact.Unanswered(&nodes[i], record.FeatureSettings, timeout)
		}
		gaps[nodes[i].NodeID] = gap.Storable()
	}
	t.NotChecked = record.NewForecast(gaps).NotChecked
	t.addSettings(answers)
	return t.finish()
}

func factsOf(nodes []record.Node) *table {
	slices.SortFunc(nodes, func(a, b record.Node) int { return record.CompareIDs(a.NodeID, b.NodeID) })
	t := &table{nodes: nodes}
	t.add("version", "version", t.column(func(n *record.Node) string { return cmp.Or(n.StoreVersion, n.LastVersion) }))
	t.add("version", "agent", t.column(func(n *record.Node) string { return n.AgentVersion }))
	names, individual := map[string]bool{}, map[string]bool{}
	for i := range nodes {
		n := &nodes[i]
		for name := range n.Attributes {
			names[name] = true
		}
		for _, name := range cmp.Or(n.Upkeep, &record.Upkeep{}).Individual {
			individual[name] = true
		}
		if n.Status == record.StatusUnreachable {
			t.Unreachable = cmp.Or(t.Unreachable, &record.SomeNodes{})
			t.Unreachable.Add(n.NodeID)
		}
	}
	for _, name := range t.bounded(names) {
		switch values := t.attribute(name); {
		case len(tally(values)) < 2:
		case individual[name] || isIndividual(values, nodes):
			t.Individual = append(t.Individual, name)
		default:
			t.add("attribute", name, values)
		}
	}
	return t
}

func (t *table) bounded(names map[string]bool) []string {
	t.MoreColumns += max(0, len(names)-maxNames)
	return slices.Sorted(maps.Keys(names))[:min(len(names), maxNames)]
}

const (
	empty  = `""`
	notSet = "(not set)"
)

// attribute returns each node's value. Some attributes exist only for one role, or only while the server answers. So an attribute
// counts as missing only on a healthy node whose peers of the same role have it.
func (t *table) attribute(name string) []string {
	roles := map[string]bool{}
	for i := range t.nodes {
		if t.nodes[i].Attributes[name] != nil {
			roles[t.nodes[i].Role] = true
		}
	}
	return t.column(func(n *record.Node) string {
		switch value := n.Attributes[name].(type) {
		case nil:
			if n.Status == record.StatusHealthy && roles[n.Role] {
				return notSet
			}
			return ""
		case string:
			return cmp.Or(value, empty)
		default:
			encoded, _ := json.Marshal(value) // the attributes have come from JSON
			return string(encoded)
		}
	})
}

// isIndividual recognizes the attributes of probes that identify their nodes: addresses, names, and values that no two of many
// nodes share.
func isIndividual(values []string, nodes []record.Node) bool {
	const many = 5
	counts := tally(values)
	if len(counts) >= many && slices.Max(slices.Collect(maps.Values(counts))) == 1 {
		return true
	}
	for i, value := range values {
		if value != "" && value != notSet && !isAddress(value) && !strings.Contains(value, nodes[i].NodeID) {
			return false
		}
	}
	return true
}

func isAddress(value string) bool {
	host, port, _ := net.SplitHostPort(value) // both are empty after an error
	_, badPort := strconv.ParseUint(port, 10, 16)
	isHost := strings.Trim(host, "0123456789") != "" // 02:30 is a time
	return isHost && badPort == nil || net.ParseIP(value) != nil || strings.Contains(value, "://")
}

func (t *table) addSettings(answers map[string]record.Settings) {
	isOption := map[string]bool{}
	for _, answer := range answers {
		for name := range answer.Values {
			isOption[name] = false
		}
	}
	for _, answer := range answers {
		for name := range answer.Options {
			isOption[name] = true
		}
	}
	for _, name := range t.bounded(isOption) {
		values := make([]string, min(len(t.nodes), maxAsked))
		for i := range values {
			answer := answers[t.nodes[i].NodeID]
			if value, has := answer.Values[name]; has {
				values[i] = cmp.Or(value, empty)
			} else if value, has := answer.Options[name]; has {
				values[i] = cmp.Or(value, empty)
			} else if isOption[name] && len(answer.Options) > 0 {
				values[i] = record.SettingDefault
			}
		}
		if slices.Contains(values, record.SettingHidden) {
			t.Hidden++
		} else {
			t.Compared++
		}
		t.add("setting", name, values)
	}
}
