import type {JSX} from 'preact'
import {pathWith, read, type Query} from '../api/client'
import type {CampaignCluster, CampaignClusters, Run} from '../api/types'
import {useLast, useLoaded, type Loaded} from '../data/load'
import {isFinal} from '../data/runs'
import {StageBar} from '../now/progress'
import {query} from '../router'
import {useBoxes, type Choice} from '../run/choice'
import {shownActivity} from '../run/figures'
import {firstOf, Paged, pageSize} from '../run/paging'
import {Fold} from '../ui/fold'
import {LinkedText} from '../ui/linked_text'
import {Message} from '../ui/message'
import {Problems} from '../ui/problems'
import {State} from '../ui/state'
import {Table} from '../ui/table'
import {Lasting} from '../ui/time'

function useClusters(run: Run, asked: Query): Loaded<CampaignClusters> {
  const path = pathWith(`/runs/${run.id}/clusters`, asked)
  return useLoaded(path + run.state + (isFinal(run) && run.seq), () => read<CampaignClusters>(path), isFinal(run) ? 30_000 : 2000)
}

const stateOf = ({activity}: CampaignCluster): JSX.Element => <State of={shownActivity(activity)} />

/** Reason shows a row's message. Rows have no explanation, so a row that quotes its run's wait or error borrows the explanation from there. */
function Reason({of: {message = '', run}}: {of: CampaignCluster}): JSX.Element {
  const quoted = [run?.waiting, run?.error].find((one) => one?.message && message.endsWith(one.message))
  return quoted ? <Message label={message.slice(0, -quoted.message!.length)} of={quoted} /> : <LinkedText text={message} />
}

interface Props {
  run: Run
  /** The stage whose counts are shown above. */
  stage: string | undefined
  states: string[]
  choice: Choice
  open: (cluster: string) => void
  selected: string | undefined
}

/** CampaignTable lists the clusters of a campaign. The server puts the clusters that hold up the campaign first. */
export function CampaignTable({run, stage, states, choice, open, selected}: Props): JSX.Element {
  const first = firstOf('from')
  const ofStage = states.length > 0 || query.value.has('stage') ? stage : undefined
  const loaded = useClusters(run, {find: query.value.get('find') ?? '', stage: ofStage, state: states.join(), cursor: first, limit: pageSize})
  const page = useLast(loaded.value.value)
  const rows = page?.items ?? []
  const nodeOf = ({cluster, state}: CampaignCluster) => ({node: cluster, state})
  const boxes = useBoxes(run, choice, rows, nodeOf)
  return (
    <section data-needs={rows[0]?.obstacle}>
      <Paged title={ofStage && !run.campaign?.implicit ? 'Clusters of stage ' + ofStage : 'Clusters'} total={page?.total ?? 0} name="from" first={first} finds />
      {(!page || loaded.problem.value) && <Problems of={[loaded]} />}
      {page && (
        <Table
          label="Clusters"
          rows={rows}
          id={(row) => row.cluster}
          open={(row) => open(row.cluster)}
          selected={selected}
          empty="No cluster matches."
          columns={[
            ...boxes,
            {name: 'State', cell: stateOf},
            {name: 'Cluster', cell: (row) => (row.run ? <a href={'/runs/' + row.run.id}>{row.cluster}</a> : row.cluster)},
            {name: 'Why', cell: (row) => row.message && <div class={row.obstacle ? undefined : 'soft'}><Fold><Reason of={row} /></Fold></div>, grows: true},
            {name: 'Stage', cell: (row) => row.stage, wide: true},
            {name: 'Nodes', cell: (row) => row.run && <StageBar run={row.run} />},
            {name: 'Time', cell: (row) => <Lasting from={row.start_ts} to={row.end_ts} />, number: true},
          ]}
        />
      )}
    </section>
  )
}

/** Standing shows the state and the message of one cluster in a campaign. */
export function Standing({run, cluster}: {run: Run; cluster: string}): JSX.Element {
  const row = useLast(useClusters(run, {cluster}).value.value?.items[0])
  return (
    <p>
      {row && stateOf(row)} {row && <Reason of={row} />}
    </p>
  )
}
