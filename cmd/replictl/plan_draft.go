package main

import (
	"context"
	"slices"

	"github.com/replicante-io/playbooks/api/client"
	"github.com/replicante-io/playbooks/playbook"
	"github.com/replicante-io/playbooks/record"
)

// readDraft reads the file of plan --file, and returns it with the cluster to plan for. The file says whether name is a campaign.
func (t *tool) readDraft(ctx context.Context, name string, flags startFlags) (draft client.File, cluster string, err error) {
	if flags.revision != 0 {
		return draft, "", usagef("--file and --revision cannot be given together: plan a file, or a stored revision")
	}
	found, err := t.read(sources{}, []string{flags.file})
	if err != nil {
		return draft, "", err
	}
	if len(found.files) > 1 {
		return draft, "", usagef("--file must be one file, and %s has %d", flags.file, len(found.files))
	}
	draft = found.files[0]
	parsed, err := playbook.Parse(draft.Name, draft.Data)
	isCampaign := slices.ContainsFunc(parsed, func(p *playbook.Playbook) bool { return p.Name == name && p.Spec.IsCampaign() })
	if (isCampaign || err != nil) && !t.settings.clusterGiven { // the server names the problems, and may know more keys
		if isCampaign {
			return draft, record.AllClusters, nil
		}
		return draft, t.settings.cluster, nil
	}
	cluster, err = t.clusterFor(ctx, "")
	return draft, cluster, err
}
