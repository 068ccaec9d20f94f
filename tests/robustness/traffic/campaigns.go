package traffic

import (
	"context"
	_ "embed"
	"fmt"
	"math/rand/v2"
	"time"

	"github.com/replicante-io/playbooks/api/client"
	"github.com/replicante-io/playbooks/internal/retry"
	"github.com/replicante-io/playbooks/record"
)

//go:embed campaigns.yaml
var campaigns []byte

// campaignNames lists the campaigns in campaigns.yaml.
var campaignNames = []string{"in-stages", "in-slots", "twice"}

// maxOpenCampaigns bounds the unfinished campaigns. They compete for the same clusters.
const maxOpenCampaigns = 2

// revised returns a version of the playbook that operators keep changing during campaigns.
func revised(version int) client.File {
	return client.File{Name: "revised.yaml", Data: fmt.Appendf(nil, `apiVersion: replicante.io/v1
kind: Playbook
metadata: {name: revised}
spec:
  description: Version %d.
  stages:
    - name: work
      batch: 2
      steps:
        - {name: work, action: external.agent.replicante.io/work, args: {fail: 8}, timeout: 8s}
      health: none
`, version)}
}

// campaigns returns the campaign runs that are in one of the given states.
func (o *Operators) campaigns(ctx context.Context, states ...string) ([]record.Run, error) {
	var all []record.Run
	for _, name := range campaignNames {
		runs, err := o.runs(ctx, client.RunFilter{Playbook: name, States: states})
		if err != nil {
			return nil, err
		}
		all = append(all, runs...)
	}
	return all, nil
}

// runCampaigns starts campaigns and gives them commands until ctx ends.
func (o *Operators) runCampaigns(ctx context.Context, random *rand.Rand) {
	sending := context.WithoutCancel(ctx)
	for n := 1; retry.Sleep(ctx, time.Duration(200+random.IntN(800))*time.Millisecond); n++ {
		open, err := o.campaigns(ctx, openStates()...)
		if err != nil {
			continue
		}
		o.answer(sending, open, random.IntN(100) < 90)
		for i := range open {
			o.commandCampaign(sending, &open[i], random)
		}
		if len(open) >= maxOpenCampaigns {
			continue
		}
		ended, _ := o.campaigns(ctx, string(record.RunFailed), string(record.RunCancelled)) // on error the list is empty, and a new campaign is started
		if len(ended) > 0 && random.IntN(3) > 0 {
			o.retryCampaign(sending, &ended[random.IntN(len(ended))], random)
			continue
		}
		o.start(sending, record.RunRequest{
			Playbook: campaignNames[random.IntN(len(campaignNames))], Cluster: record.AllClusters, Reason: fmt.Sprintf("campaign %d", n),
		})
	}
}

// commandCampaign may send a random command to an open campaign, or to its waiting children.
func (o *Operators) commandCampaign(ctx context.Context, run *record.Run, random *rand.Rand) {
	all := random.IntN(2) == 0
	switch dice := random.IntN(100); {
	case dice < 4:
		o.command(ctx, run, record.Command{Verb: record.VerbCancel, Kill: all})
	case dice < 20:
		o.retryCampaign(ctx, run, random)
	case run.State == record.RunPaused, run.State == record.RunPausing && dice < 50:
		o.command(ctx, run, record.Command{Verb: record.VerbResume, All: all})
	case dice < 40:
		o.command(ctx, run, record.Command{Verb: record.VerbPause, All: all})
	case dice < 70:
		o.resumeChildren(ctx, run)
	}
}

// retryCampaign either resolves a failed cluster or retries the campaign. Some retries use a new revision.
func (o *Operators) retryCampaign(ctx context.Context, run *record.Run, random *rand.Rand) {
	c := o.clientFor(run.Cluster)
	switch dice := random.IntN(100); {
	case dice < 15:
		if failed, err := c.RunNodes(ctx, run.ID, []string{string(record.NodeFailed)}, 1); err == nil && len(failed) > 0 {
			o.command(ctx, run, record.Command{Verb: record.VerbResolve, Node: failed[0].Node, State: record.NodeDone, Reason: "repaired by hand"})
		}
	case dice < 50:
		_, err := c.Apply(ctx, []client.File{revised(random.Int())})
		o.command(ctx, run, record.Command{Verb: record.VerbRetry, Latest: err == nil})
	default:
		o.command(ctx, run, record.Command{Verb: record.VerbRetry})
	}
}

// resumeChildren resumes the children that a campaign is waiting for, as an operator would by hand.
func (o *Operators) resumeChildren(ctx context.Context, run *record.Run) {
	if run.Campaign == nil {
		return
	}
	for _, child := range run.Campaign.Attention {
		o.command(ctx, &record.Run{ID: child.RunID, Cluster: child.Cluster}, record.Command{Verb: record.VerbResume})
	}
}

// continueCampaigns approves and resumes all campaigns, and their children.
func (o *Operators) continueCampaigns(ctx context.Context) {
	open, _ := o.campaigns(ctx, openStates()...) // the caller tries again
	o.answer(ctx, open, true)
	for i := range open {
		if open[i].State == record.RunPaused {
			o.command(ctx, &open[i], record.Command{Verb: record.VerbResume, All: true})
		}
		o.resumeChildren(ctx, &open[i])
	}
}
