import type {ComponentChildren, JSX} from 'preact'
import type {CampaignPlan, CampaignStage, Plan} from '../api/types'
import {pathOf} from '../clusters/links'
import {count} from '../data/runs'
import {pairs} from '../ui/facts'
import {Effects} from '../start/plan'
import {Verdict} from '../start/verdict'
import {Message} from '../ui/message'
import {Table} from '../ui/table'

/** taken counts the clusters that would get a run. */
function taken(campaign: CampaignPlan): number {
  return new Set(campaign.stages.flatMap((stage) => stage.clusters.map((one) => one.cluster))).size
}

/** concerned counts the clusters of a campaign, and its nodes if the request selects some. */
export function concerned(campaign: CampaignPlan): string {
  const nodes = campaign.stages.flatMap((stage) => stage.clusters).reduce((sum, one) => sum + (one.selected ?? 0), 0)
  return (nodes ? count(nodes, 'node') + ' in ' : '') + count(taken(campaign), 'cluster')
}

/** CampaignPlanView shows the plan of a campaign. The children prop holds the buttons, such as Start. */
export function CampaignPlanView({plan, campaign, children}: {plan: Plan; campaign: CampaignPlan; children: ComponentChildren}): JSX.Element {
  return (
    <section class="plan">
      <Verdict plan={plan}>{children}</Verdict>
      <p class="soft">
        {plan.where ? concerned(campaign) : `${count(taken(campaign), 'cluster')} in ${count(campaign.stages.length, 'stage')}`}.{' '}
        {plan.where
          ? 'These nodes match now. Each cluster selects its nodes again when its turn comes. The first failure ends the campaign.'
          : 'The plan uses the labels that the clusters have now, and assumes that every run succeeds.'}
      </p>
      <ol class="stages">
        {campaign.stages.map((stage) => (
          <li key={stage.name}>
            <PlannedClusters stage={stage} />
          </li>
        ))}
      </ol>
      <Effects plan={plan} />
    </section>
  )
}

/** PlannedClusters shows the plan for one stage of a campaign. */
export function PlannedClusters({stage}: {stage: CampaignStage}): JSX.Element {
  return (
    <>
      <h3>
        {stage.name}{' '}
        <span class="soft">
          {count(stage.clusters.length, 'cluster')}
          {stage.approval && (stage.approval.confirmation ? ', after a confirmation' : ', after an approval')}, {stage.at_once.filter((n, i) => n !== stage.at_once[i - 1]).join(', then ')} at once
          {stage.max_failures > 0 && `, at most ${stage.max_failures} may fail`}
        </span>
      </h3>
      <p class="soft">
        Each cluster gets a run of <a href={`/playbooks/${encodeURIComponent(stage.playbook)}?revision=${stage.revision}`}>{stage.playbook}</a>, revision {stage.revision}.
        {stage.wait_after && ` The next stage waits for ${stage.wait_after}.`}
      </p>
      <Table
        label={'Clusters of stage ' + stage.name}
        rows={stage.clusters}
        id={(one) => one.cluster}
        empty="The stage selects no cluster."
        columns={[
          {name: 'Cluster', cell: (one) => <a href={pathOf(one.cluster)}>{one.cluster}</a>, width: 240},
          stage.clusters.some((one) => one.nodes)
            ? {name: 'Nodes', cell: ({nodes = [], selected = 0}) => nodes.join(', ') + (selected > nodes.length ? ` and ${selected - nodes.length} more` : ''), grows: true}
            : {name: 'Params', cell: (one) => pairs(one.params), wide: true},
          {name: 'Could it begin now?', cell: (one) => (one.error ? <span class="problem"><Message of={one.error} /></span> : one.waiting ? <Message of={{message: 'no: ' + one.waiting.for, ...one.waiting}} /> : 'yes'), grows: true},
        ]}
      />
    </>
  )
}
