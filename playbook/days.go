package playbook

import (
	"strconv"

	"github.com/replicante-io/playbooks/internal/expr"
	"github.com/replicante-io/playbooks/internal/yamltree"
	"github.com/replicante-io/playbooks/record"
)

// Durations are stored in hours, so 7d becomes 168h. Storing days instead would change the digests of stored revisions.

// noteDuration records that v is a duration. It records the path, because a YAML alias may reuse the same value in a place where it
// is not a duration, such as an argument.
func (w *walk) noteDuration(v yamltree.Value) {
	if w.durations == nil {
		w.durations = map[string]bool{}
	}
	w.durations[v.Path()] = true
}

// storedSpec returns the stored form of a mapping that has just been read.
func (w *walk) storedSpec(v yamltree.Value) record.Document {
	return w.inHours(v.Decode(), v.Path()).(map[string]any)
}

func (w *walk) inHours(value any, path string) any {
	switch v := value.(type) {
	case string:
		if w.durations[path] {
			return yamltree.InHours(v)
		}
	case []any:
		for i := range v {
			v[i] = w.inHours(v[i], path+"["+strconv.Itoa(i)+"]")
		}
	case map[string]any:
		for key := range v {
			v[key] = w.inHours(v[key], path+"."+key)
		}
	}
	return value
}

// ParamsInHours converts days to hours in the duration params, in place. Call it before a schedule or a campaign stores the params.
func (s *Spec) ParamsInHours(params record.Document) {
	for _, p := range s.Params {
		if text, isText := params[p.Name].(string); isText && p.Type == expr.ParamDuration {
			params[p.Name] = yamltree.InHours(text)
		}
	}
}

// StoredChildParams returns the params of a stage's child runs from a campaign's Document, or nil.
func (p *Playbook) StoredChildParams(stage int) record.Document {
	stages, _ := p.Document["stages"].([]any)
	keys, _ := stages[stage].(map[string]any)
	run, _ := keys["run"].(map[string]any)
	params, _ := run["params"].(map[string]any)
	return params
}
