package playbook

import (
	"github.com/replicante-io/playbooks/internal/calendar"
	"github.com/replicante-io/playbooks/internal/yamltree"
	"github.com/replicante-io/playbooks/record"
)

// Cluster is a document of kind Cluster. Its rules apply to every run in the cluster, in addition to the playbook's rules.
type Cluster struct {
	Name     string
	Labels   map[string]string
	Document record.Document // the spec as written

	Description    string
	Windows        calendar.Windows // empty if batches may open at any time
	MaxUnavailable *Amount          // nil if the cluster sets no limit
	Guard          *Guard           // nil if the cluster has no guard
	NodesMayHold   bool

	// Unreadable is true if LoadCluster has failed: the cluster has rules that this version does not know.
	Unreadable bool

	warnings record.Problems
}

// Warnings returns the likely mistakes in the accepted document.
func (c *Cluster) Warnings() record.Problems { return c.warnings }

// cluster parses a Cluster document. It also returns the YAML value of the name, if the name is valid.
func (w *walk) cluster(root yamltree.Value) (c *Cluster, name yamltree.Value) {
	c = &Cluster{Document: record.Document{}}
	w.advise()
	o := w.top(root, clusterKeys)
	if v := o.Get("metadata"); v.Given() {
		if m, ok := w.Object(v, clusterMetadataKeys); ok {
			c.Name = w.clusterID(m.Get("name"))
			if c.Name != "" {
				name = m.Get("name")
			}
			if v := m.Get("labels"); v.Given() {
				c.Labels = w.comparedLabels(v)
			}
			m.End()
		}
	}
	if v := o.Get("spec"); v.Given() {
		w.clusterSpec(v, c)
		if v.IsMapping() {
			c.Document = w.storedSpec(v)
		}
	}
	o.End()
	c.warnings = w.advice.Problems()
	return c, name
}

func (w *walk) clusterSpec(v yamltree.Value, c *Cluster) {
	o, ok := w.Object(v, clusterSpecKeys)
	if !ok {
		return
	}
	defer o.End()
	w.useScope(newScope(nil, nil))
	w.exprs.Scope.Hide("the guard of a cluster applies to all playbooks", "params", "results")
	c.Description, _ = o.Text("description")
	c.Windows, c.NodesMayHold = w.windows(o.Get("windows")), o.Bool("nodes_may_hold")
	if o.Given("max_unavailable") {
		c.MaxUnavailable = new(o.Amount("max_unavailable"))
	}
	if v := o.Get("guard"); v.Given() {
		c.Guard = w.guard(v, 0)
	}
}

// LoadCluster compiles a stored document. If that fails, the result has only the name and the labels.
func LoadCluster(stored record.Cluster) (*Cluster, error) {
	c := &Cluster{Name: stored.Name, Labels: stored.Labels, Document: stored.Spec}
	if len(stored.Spec) == 0 {
		return c, nil
	}
	loaded := *c
	err := load(stored.Spec, func(w *walk, spec yamltree.Value) {
		w.advise()
		w.clusterSpec(spec, &loaded)
	})
	if err != nil {
		c.Unreadable = true
		return c, err
	}
	return &loaded, nil
}

// selector reads labels that select clusters. It is nil if v is not given.
func (w *walk) selector(v yamltree.Value) record.Selector {
	if !v.Given() {
		return nil
	}
	labels := w.comparedLabels(v)
	if o, ok := w.Reader.Object(v); ok && len(o.Keys()) == 0 {
		w.Add(v, yamltree.CodeBadValue, `has no labels; name one, such as {env: production}, or remove the key`)
	}
	return labels
}
