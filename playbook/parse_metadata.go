package playbook

import (
	"strings"

	"github.com/replicante-io/playbooks/internal/keys"
	"github.com/replicante-io/playbooks/internal/yamltree"
	"github.com/replicante-io/playbooks/record"
)

// metadata parses the metadata into p. It returns the YAML value of the name, if the name is valid.
func (w *walk) metadata(v yamltree.Value, p *Playbook) (valid yamltree.Value) {
	o, ok := w.Object(v, metadataKeys)
	if !ok {
		return valid
	}
	defer o.End()
	p.Name, valid = w.ownName(o.Get("name"))
	p.Version, _ = o.Text("version")
	if v := o.Get("source"); v.Given() {
		p.Source = w.source(v)
	}
	if v := o.Get("labels"); v.Given() {
		p.Labels = w.labels(v)
	}
	return valid
}

// nameAndLabels parses metadata that has only a name and labels. It also returns the YAML value of the name, if the name is valid.
func (w *walk) nameAndLabels(v yamltree.Value, table *keys.Mapping) (name string, labels map[string]string, valid yamltree.Value) {
	o, ok := w.Object(v, table)
	if !ok {
		return "", nil, valid
	}
	defer o.End()
	name, valid = w.dnsName(o.Get("name"))
	if v := o.Get("labels"); v.Given() {
		labels = w.labels(v)
	}
	return name, labels, valid
}

// ownName reads the name of a playbook that is being applied. It also returns v, if the name is valid.
func (w *walk) ownName(v yamltree.Value) (name string, valid yamltree.Value) {
	if v.IsString() && record.IsBuiltin(v.Text()) {
		w.Add(v, yamltree.CodeBadName, "names that begin with %q are reserved; give your copy a name such as my-%s",
			record.BuiltinPrefix, strings.TrimPrefix(record.CleanText(v.Text(), maxName), record.BuiltinPrefix))
		return "", valid
	}
	return w.dnsName(v)
}

// startedName reads the name of a playbook to start, which may be a built-in one. It also returns v, if the name is valid.
func (w *walk) startedName(v yamltree.Value) (name string, valid yamltree.Value) {
	if v.IsString() && builtinName.MatchString(v.Text()) && len(v.Text()) <= maxName {
		return v.Text(), v
	}
	return w.dnsName(v)
}

// dnsName reads a name that must be a DNS label. It also returns v, if the name is valid.
func (w *walk) dnsName(v yamltree.Value) (name string, valid yamltree.Value) {
	text, ok := w.String(v, maxLine)
	switch {
	case !ok:
		return "", valid
	case !dnsLabel.MatchString(text) || len(text) > maxName:
		w.Add(v, yamltree.CodeBadName,
			"%s is not a valid name; use lower-case letters, digits and -, at most %d characters (a DNS label)", yamltree.Quote(text), maxName)
		return "", valid
	}
	return text, v
}

func (w *walk) source(v yamltree.Value) *record.Source {
	source := &record.Source{}
	o, ok := w.Object(v, sourceKeys)
	if !ok {
		return source
	}
	defer o.End()
	source.Repository, _ = o.Text("repository")
	source.Commit, _ = o.Text("commit")
	source.Path, _ = o.Text("path")
	return source
}

// comparedLabels parses labels that are used to select clusters. It rejects invisible and misleading characters.
func (w *walk) comparedLabels(v yamltree.Value) map[string]string {
	labels := w.labels(v)
	o, _ := w.Reader.Object(v)
	for _, key := range o.Keys() {
		w.CheckText(o.Key(key).At(v.Path()))
		w.CheckText(o.Get(key))
	}
	return labels
}

func (w *walk) labels(v yamltree.Value) map[string]string {
	var labels map[string]string
	o, _ := w.Reader.Object(v)
	for _, key := range o.Keys() {
		if key == "" {
			w.Add(o.Key(key).At(v.Path()), yamltree.CodeBadName, "a label has an empty name; give it one")
			continue
		}
		if text, ok := w.String(o.Get(key), maxLine); ok {
			if labels == nil {
				labels = map[string]string{}
			}
			labels[key] = text
		}
	}
	return labels
}
