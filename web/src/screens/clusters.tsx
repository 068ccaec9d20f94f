import type {JSX} from 'preact'
import {read} from '../api/client'
import type {Cluster, List, Run} from '../api/types'
import {useLoaded} from '../data/load'
import {openStates} from '../data/runs'
import {go} from '../router'
import {Mark} from '../ui/mark'
import {Problems} from '../ui/problems'
import {State} from '../ui/state'
import {Table} from '../ui/table'
import type {Screen} from './screen'

const shownRuns = 3

export function pathOf(cluster: string): string {
  return '/clusters/' + encodeURIComponent(cluster)
}

function Clusters(): JSX.Element {
  const clusters = useLoaded('clusters', () => read<List<Cluster>>('/clusters'), 5000)
  const runs = useLoaded('open runs', () => read<List<Run>>('/runs', {state: openStates.join(), limit: 1000}), 5000)
  return (
    <>
      <h1>Clusters</h1>
      <Problems of={[clusters, runs]} />
      {clusters.value.value && (
        <Table
          label="Clusters"
          rows={clusters.value.value.items}
          id={(cluster) => cluster.cluster_id}
          open={(cluster) => go(pathOf(cluster.cluster_id))}
          empty={
            <>
              No node has registered yet. See <a href="/docs/install">how to install agents</a>.
            </>
          }
          columns={[
            {name: 'Cluster', cell: (cluster) => <a href={pathOf(cluster.cluster_id)}>{cluster.cluster_id}</a>, width: 240},
            {name: 'Nodes', cell: (cluster) => cluster.nodes.toLocaleString('en'), number: true, width: 70},
            {name: 'Agents', cell: (cluster) => <Agents of={cluster} />, width: 150},
            {name: 'Runs in progress', cell: (cluster) => <Runs of={runs.value.value?.items.filter((run) => run.cluster === cluster.cluster_id) ?? []} />, grows: true},
          ]}
        />
      )}
    </>
  )
}

function Agents({of}: {of: Cluster}): JSX.Element {
  const gone = of.nodes - of.present
  return gone ? <Mark like="INCOMPLETE">{gone.toLocaleString('en')} gone</Mark> : <Mark like="HEALTHY">all there</Mark>
}

function Runs({of}: {of: Run[]}): JSX.Element {
  return (
    <>
      {of.slice(0, shownRuns).map((run) => (
        <div key={run.id}>
          <State of={run.state} /> <a href={'/runs/' + run.id}>{run.playbook.name}</a>
        </div>
      ))}
      {of.length > shownRuns && <a href={'/runs?cluster=' + encodeURIComponent(of[0]!.cluster)}>and {of.length - shownRuns} more</a>}
    </>
  )
}

export const clusters: Screen = {path: '/clusters', title: 'Clusters', listed: true, view: Clusters}
