// Package inventory lists nodes in the forms that Ansible and Prometheus read.
package inventory

import (
	"cmp"
	"fmt"
	"net"
	"net/url"
	"regexp"
	"strconv"
	"strings"

	"github.com/replicante-io/playbooks/record"
)

type hostGroup struct {
	Hosts []string `json:"hosts"`
}

// Ansible returns the nodes as a dynamic inventory.
func Ansible(nodes []record.Node) map[string]any {
	clustersOf := map[string]int{}
	for i := range nodes {
		clustersOf[nodes[i].NodeID]++
	}
	groups, variables := map[string]*hostGroup{}, map[string]map[string]any{}
	for i := range nodes {
		n := &nodes[i]
		host := n.NodeID
		if clustersOf[host] > 1 {
			host += "." + n.ClusterID
		}
		for _, name := range []string{groupName("cluster", n.ClusterID), groupName("role", n.Role), groupName("status", string(n.Status))} {
			if name == "" {
				continue
			}
			if groups[name] == nil {
				groups[name] = &hostGroup{}
			}
			groups[name].Hosts = append(groups[name].Hosts, host)
		}
		variables[host] = map[string]any{
			"ansible_host": machineOf(n), "replicante_cluster": n.ClusterID, "replicante_node": n.NodeID, "replicante_role": untemplated(n.Role),
			"replicante_status": n.Status, "replicante_store_version": untemplated(n.StoreVersion), "replicante_attributes": untemplated(map[string]any(n.Attributes)),
		}
	}
	inventory := map[string]any{"_meta": map[string]any{"hostvars": variables}}
	for name, group := range groups {
		inventory[name] = group
	}
	return inventory
}

var notInGroups = regexp.MustCompile(`[^a-z0-9]+`)

// groupName returns a group name that Ansible accepts, or "" if value is empty.
func groupName(kind, value string) string {
	if value == "" {
		return ""
	}
	return kind + "_" + notInGroups.ReplaceAllString(strings.ToLower(value), "_")
}

// machineOf returns the host in the URL of a node's agent. For an agent without a port, it returns the host that the agent reports.
func machineOf(n *record.Node) string {
	agent, err := url.Parse(record.AgentAddress(n.AgentURL))
	if err != nil || agent.Hostname() == "" {
		return cmp.Or(reportedHost(n.Machine), n.NodeID)
	}
	return agent.Hostname()
}

// hostName matches only names that Ansible and ssh always read as a host. Agents report these names, so they are not trusted.
var hostName = regexp.MustCompile(`^[a-zA-Z0-9][a-zA-Z0-9.-]*$`)

// reportedHost picks a host from the name and the addresses of a machine. It prefers a name with a domain, then the first address, then a short name.
func reportedHost(machine string) string {
	var name string
	for i, word := range strings.Fields(machine) {
		if net.ParseIP(word) != nil {
			return word
		}
		if i == 0 && hostName.MatchString(word) && !strings.HasPrefix(word+".", "localhost.") {
			name = word
			if strings.Contains(name, ".") {
				break
			}
		}
	}
	return name
}

// untemplated marks strings as unsafe if Ansible would evaluate them as templates. The strings come from agents, and a template
// can run programs on the Ansible control node.
func untemplated(value any) any {
	switch value := value.(type) {
	case string:
		if strings.Contains(value, "{") {
			return map[string]any{"__ansible_unsafe": value}
		}
	case []any:
		for i := range value {
			value[i] = untemplated(value[i])
		}
	case map[string]any:
		for key, one := range value {
			if strings.Contains(key, "{") || strings.HasPrefix(key, "__ansible") {
				delete(value, key)
				continue
			}
			value[key] = untemplated(one)
		}
	}
	return value
}

// target is one entry of file_sd_configs.
type target struct {
	Targets []string          `json:"targets"`
	Labels  map[string]string `json:"labels"`
}

var notInLabels = regexp.MustCompile(`[^a-zA-Z0-9_]+`)

// Prometheus returns the nodes as targets for file_sd_configs.
func Prometheus(nodes []record.Node, port int) []target {
	all := []target{}
	for i := range nodes {
		n := &nodes[i]
		labels := map[string]string{"cluster": n.ClusterID, "node": n.NodeID, "__meta_replicante_role": n.Role, "__meta_replicante_status": string(n.Status)}
		for name, value := range n.Attributes {
			switch value.(type) {
			case string, bool, int64, float64:
				labels["__meta_replicante_attribute_"+notInLabels.ReplaceAllString(name, "_")] = fmt.Sprint(value)
			}
		}
		all = append(all, target{Targets: []string{net.JoinHostPort(machineOf(n), strconv.Itoa(port))}, Labels: labels})
	}
	return all
}
