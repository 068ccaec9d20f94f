package render

import (
	"cmp"
	"slices"
	"strconv"
	"strings"

	"github.com/replicante-io/playbooks/cmd/replictl/internal/layout"
	"github.com/replicante-io/playbooks/internal/text"
	"github.com/replicante-io/playbooks/record"
)

// ClusterView is the result of "cluster get".
type ClusterView struct {
	Name string `json:"name"`
	// Cluster is the document, or nil. In JSON, its fields are those of the view.
	*record.Cluster
	Products  []string          `json:"products,omitempty"`
	Primaries []string          `json:"primaries,omitempty"`
	NodeIDs   []string          `json:"node_ids,omitempty"`
	Condition *record.Condition `json:"condition,omitempty"`

	nodes []record.Node
}

// SetNodes fills in the products, primaries and names of the cluster's nodes. A disabled node is only named.
func (v *ClusterView) SetNodes(nodes []record.Node) {
	var enabled []record.Node
	for i := range nodes {
		n := &nodes[i]
		v.NodeIDs = append(v.NodeIDs, n.NodeID)
		if n.Disabled {
			continue
		}
		enabled = append(enabled, *n)
		if n.IsPrimary() {
			v.Primaries = append(v.Primaries, n.NodeID)
		}
	}
	v.nodes, v.Products = nodes, record.Products(enabled)
}

// Text shows what runs in the cluster, its condition, and then what its document sets. It has no row without a value. A width of 0
// means that lines may have any length.
func (v *ClusterView) Text(width int, wide bool) string {
	var out strings.Builder
	add := func(label, value string) {
		if value != "" {
			const labelWidth = len("Max unavailable:  ")
			out.WriteString(besideLabel(label+":"+strings.Repeat(" ", labelWidth-len(label)-1), []string{value}, width))
		}
	}
	add("Cluster", layout.OneLine(v.Name))
	add("Datastore", layout.OneLine(strings.Join(v.Products, ", ")))
	add("Primary", layout.OneLine(v.primaryText()))
	add("Nodes", layout.OneLine(cmp.Or(v.nodesText(), "none")))
	if v.Condition != nil && len(v.nodes) > 0 {
		out.WriteString(Condition(v.Condition, width, wide))
	}
	if v.Cluster == nil {
		return out.String()
	}
	add("Document", "revision "+strconv.FormatInt(v.Revision, 10))
	add("Labels", layout.OneLine(Labels(v.Labels)))
	for _, key := range [][2]string{{"Description", "description"}, {"Windows", "windows"}, {"Max unavailable", "max_unavailable"}, {"Guard", "guard"}} {
		value, isText := v.Spec[key[1]].(string)
		if !isText && v.Spec[key[1]] != nil {
			value = layout.JSON(v.Spec[key[1]])
		}
		add(key[0], layout.OneLine(value))
	}
	return out.String()
}

// primaryText names the primaries. Without one, it names the nodes that had the role when they last reported one.
func (v *ClusterView) primaryText() string {
	if len(v.Primaries) > 0 {
		return text.List(v.Primaries)
	}
	var former []string
	for i := range v.nodes {
		if n := &v.nodes[i]; !n.Disabled && n.Role == "" && n.LastRole == record.RolePrimary {
			former = append(former, n.NodeID)
		}
	}
	if former == nil {
		return ""
	}
	return "unknown, was " + text.List(former)
}

// nodesText names the nodes. Those that are not simply healthy come first, so that a long list does not hide them.
func (v *ClusterView) nodesText() string {
	var notable, healthy []string
	for i := range v.nodes {
		switch n := &v.nodes[i]; {
		case n.Disabled:
			notable = append(notable, n.NodeID+" (disabled)")
		case n.Hold != nil && n.Hold.Is(record.HoldGranted):
			notable = append(notable, n.NodeID+" (held)")
		case n.Status != record.StatusHealthy:
			notable = append(notable, n.NodeID+" ("+string(n.Status)+")")
		default:
			healthy = append(healthy, n.NodeID)
		}
	}
	return text.List(slices.Concat(notable, healthy))
}
