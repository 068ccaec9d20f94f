import type {JSX} from 'preact'
import {useMemo} from 'preact/hooks'
import {pathWith, read} from '../api/client'
import type {Cluster, List, Run} from '../api/types'
import {RunLink} from '../campaigns/mark'
import {Health} from '../clusters/health'
import {LabelLinks, pathOf} from '../clusters/links'
import {selects, termsOf} from '../clusters/selector'
import {useLoaded} from '../data/load'
import {openStates} from '../data/runs'
import {NewLink} from '../editor/links'
import {go, query, setQuery} from '../router'
import {shownState} from '../run/figures'
import {Problems} from '../ui/problems'
import {State} from '../ui/state'
import {isLong, Table} from '../ui/table'
import type {Screen} from './screen'

const shownRuns = 3

function Clusters(): JSX.Element {
  const clusters = useLoaded('clusters', () => read<List<Cluster>>('/clusters'), 5000)
  const runs = useLoaded('open runs', () => read<List<Run>>('/runs', {state: openStates.join(), children: 'true', limit: 1000}), 5000)
  const all = clusters.value.value?.items
  const text = query.value.get('find') ?? ''
  const labels = query.value.get('selector') ?? ''
  const selector = termsOf(labels)
  const rows = useMemo(() => {
    const wanted = text.toLowerCase()
    return all?.filter((one) => selects(selector ?? [], one.labels) && `${one.cluster_id} ${one.description ?? ''}`.toLowerCase().includes(wanted))
  }, [all, text, labels])
  const open = runs.value.value?.items.filter((run) => !run.campaign) ?? []
  const described = useMemo(() => all?.some((one) => one.description || one.labels), [all])
  const anyGone = useMemo(() => all?.some((one) => one.present < one.nodes), [all])
  return (
    <>
      <div class="title">
        <h1>
          Clusters {all && rows && <span class="soft">{(rows.length < all.length ? rows.length.toLocaleString('en') + ' of ' : '') + all.length.toLocaleString('en')}</span>}
        </h1>
        <NewLink />
      </div>
      <form class="filter" onSubmit={(event) => event.preventDefault()}>
        <label>
          find
          <input type="search" data-find value={text} placeholder="name or description" onInput={(event) => setQuery({find: event.currentTarget.value})} />
        </label>
        <label>
          labels
          <input type="search" size={32} value={labels} placeholder="engine=redis,env=staging" onInput={(event) => setQuery({selector: event.currentTarget.value})} />
        </label>
      </form>
      {!selector && <p class="soft" role="status">Write labels as name=value or name!=value, separated by commas. Until then they do not filter.</p>}
      <Problems of={[clusters, runs]} />
      {rows && (
        <Table
          label="Clusters"
          rows={rows}
          id={(cluster) => cluster.cluster_id}
          open={(cluster) => go(pathOf(cluster.cluster_id))}
          empty={
            all!.length ? (
              'No cluster fits.'
            ) : (
              <>
                No node has registered yet. See <a href="/docs/install">how to install agents</a>.
              </>
            )
          }
          columns={[
            {name: 'Cluster', cell: (cluster) => <a href={pathOf(cluster.cluster_id)}>{cluster.cluster_id}</a>, width: 240},
            {name: 'Nodes', cell: (cluster) => cluster.nodes.toLocaleString('en'), number: true, width: 70},
            {name: 'Health', cell: (cluster) => <Health of={cluster} />, width: 150},
            ...(anyGone ? [{name: 'Agents gone', cell: (cluster: Cluster) => cluster.nodes - cluster.present || '', number: true, wide: true}] : []),
            ...(described ? [{name: 'Labels and description', cell: (cluster: Cluster) => <><LabelLinks of={cluster.labels} within={selector} /> {cluster.description}</>, grows: true}] : []),
            {name: 'Runs in progress', cell: (cluster) => <Runs of={open.filter((run) => run.cluster === cluster.cluster_id)} shown={isLong(rows) ? 1 : shownRuns} />, grows: !described},
          ]}
        />
      )}
    </>
  )
}

function Runs({of, shown}: {of: Run[]; shown: number}): JSX.Element {
  return (
    <>
      {of.slice(0, shown).map((run, i) => (
        <div key={run.id}>
          <State of={shownState(run)} /> <RunLink run={run} />{' '}
          {i === shown - 1 && of.length > shown && <a href={pathWith('/runs', {cluster: run.cluster})}>and {of.length - shown} more</a>}
        </div>
      ))}
    </>
  )
}

export const clusters: Screen = {path: '/clusters', title: 'Clusters', listed: true, view: Clusters}
