package start

import (
	"slices"

	"github.com/replicante-io/playbooks/controller/policy"
	"github.com/replicante-io/playbooks/internal/release"
	"github.com/replicante-io/playbooks/playbook"
	"github.com/replicante-io/playbooks/record"
)

// checkVersions refuses a new run that asks an ordinary upgrade for a version of another release series.
func (s *Starter) checkVersions(create *record.Commit, spec *playbook.Spec, known []record.Node) error {
	upgrades := func(_, action string) bool { return action == record.ActionUpgrade }
	if !slices.ContainsFunc(spec.Stages, func(stage playbook.Stage) bool {
		return slices.ContainsFunc(stage.Steps, func(step playbook.Step) bool { return upgrades("", step.Action) })
	}) {
		return nil
	}
	releases := map[string]release.Release{}
	for i := range known {
		releases[known[i].NodeID] = release.Of(&known[i])
	}
	checks := map[string]record.SeriesCheck{}
	for f := range policy.ForeseeArgs(create, spec, s.fleet.Rules.For(create.Run.Cluster).Document, known, upgrades) {
		asked, _ := f.Args["version"].(string)
		if why := releases[f.Node].CheckMinor(asked); why != nil {
			checks[f.Node] = record.SeriesCheck{Refusal: why}
		}
	}
	return seriesStep{nodes: known}.refusal(checks)
}
