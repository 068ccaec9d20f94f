package start

import (
	"maps"
	"slices"

	"github.com/replicante-io/playbooks/internal/spelling"
	"github.com/replicante-io/playbooks/playbook"
	"github.com/replicante-io/playbooks/record"
)

// checkLabels refuses a campaign that reads a label which no cluster has. A missing label reads as "", so with a mistyped name,
// `cluster.labels.evn != "production"` would select production too.
func (s *Starter) checkLabels(spec *playbook.Spec, where string) error {
	known := map[string]string{}
	for _, cluster := range s.fleet.Clusters() {
		maps.Copy(known, s.fleet.Labels(cluster))
	}
	check := func(data record.Document, read []string) error {
		for _, label := range read {
			if _, exists := known[label]; !exists {
				data["label"] = label
				if near := spelling.Nearest(label, slices.Sorted(maps.Keys(known))); near != "" {
					data["meant"] = near
				}
				return &record.RejectedError{Code: record.CodeNoClusters, Data: data}
			}
		}
		return nil
	}
	if !spec.IsCampaign() {
		parsed, _ := spec.ParseWhere(where) // the selection of nodes reports a mistake
		return check(record.Document{}, parsed.Labels())
	}
	for _, stage := range spec.Stages {
		if err := check(record.Document{"stage": stage.Name}, slices.Concat(stage.Targets.Labels(), stage.OrderBy.Labels(), stage.Run.Params.Labels())); err != nil {
			return err
		}
	}
	return nil
}
