import type {JSX} from 'preact'
import {useMemo} from 'preact/hooks'
import {pathWith, read} from '../api/client'
import type {Behind, BehindCluster, Cluster, List, Run} from '../api/types'
import {RunLink} from '../campaigns/mark'
import {Health, readClusters} from '../clusters/health'
import {LabelLinks, pathOf} from '../clusters/links'
import {selects, termsOf} from '../clusters/selector'
import {useLast, useLoaded} from '../data/load'
import {count, openStates} from '../data/runs'
import {NewLink} from '../editor/links'
import {needs, Nodes, Overview, Versions} from '../fleet/behind'
import {findingsWith, FoundFindings} from '../fleet/found'
import {awaitsFirstNode, FirstNode, InviteButton} from '../fleet/invite'
import {go, query, setQuery} from '../router'
import {listedState} from '../run/figures'
import {ListedOutages} from '../run/writes'
import {FilterToggle} from '../ui/filter_toggle'
import {Problems} from '../ui/problems'
import {State} from '../ui/state'
import {isLong, Table} from '../ui/table'
import {Ago} from '../ui/time'
import type {Screen} from './screen'

const shownRuns = 3

function Clusters(): JSX.Element {
  const clusters = useLoaded('clusters', readClusters, 5000)
  const runs = useLoaded('open runs', () => read<List<Run>>('/runs', {state: openStates.join(), children: 'true', limit: 1000}), 5000)
  const all = clusters.value.value?.items
  const text = query.value.get('find') ?? ''
  const labels = query.value.get('selector') ?? ''
  const selector = termsOf(labels)
  const [rows, found] = useMemo(() => {
    const wanted = text.toLowerCase()
    const selected = all?.filter((one) => selects(selector ?? [], one.labels))
    return [selected?.filter((one) => `${one.cluster_id} ${one.description ?? ''}`.toLowerCase().includes(wanted)), findingsWith(text, selected ?? [])] as const
  }, [all, text, labels])
  const onlyFindings = found.length > 0 && rows?.length === 0
  const asked = Object.fromEntries(['need', 'datastore', 'version'].map((name) => [name, query.value.get(name) ?? undefined]))
  const listsNodes = Boolean(asked.need || asked.version)
  const question = {...asked, find: text, selector: selector?.length ? labels.replace(/,[\s,]*$/, '') : '', limit: listsNodes ? 1000 : 1}
  const answer = useLoaded(pathWith('behind', question), () => read<Behind>('/behind', question), 10_000)
  const behind = useLast(answer.value.value)
  const facts = useMemo(() => new Map(behind?.clusters.map((one) => [one.cluster_id, one])), [behind])
  const open = runs.value.value?.items.filter((run) => !run.campaign) ?? []
  const described = useMemo(() => all?.some((one) => one.description || one.labels), [all])
  const anyGone = useMemo(() => all?.some((one) => one.present < one.nodes), [all])
  const empty = awaitsFirstNode(all)
  return (
    <>
      <div class="title">
        <h1>
          Clusters {all && rows && <span class="soft">{(rows.length < all.length ? rows.length.toLocaleString('en') + ' of ' : '') + all.length.toLocaleString('en')}</span>}
        </h1>
        <div class="commands">
          {!empty && <InviteButton />}
          <NewLink />
        </div>
      </div>
      <ListedOutages runs={open} />
      <form class="filter" hidden={empty} onSubmit={(event) => event.preventDefault()}>
        <FilterToggle names={['find', 'selector']} />
        <label>
          find
          <input type="search" data-find value={text} size={26} placeholder="name, description or finding" onInput={(event) => setQuery({find: event.currentTarget.value})} />
        </label>
        <label>
          labels
          <input type="search" size={32} value={labels} placeholder="engine=redis,env=staging" onInput={(event) => setQuery({selector: event.currentTarget.value})} />
        </label>
      </form>
      {!selector && <p class="soft" role="status">Write labels as name=value or name!=value, separated by commas. The filter is ignored until it is valid.</p>}
      {empty ? <FirstNode /> : behind && !onlyFindings && <Overview of={behind} asked={asked} />}
      <Problems of={[clusters, runs, ...(listsNodes || answer.problem.value ? [answer] : [])]} />
      {listsNodes
        ? answer.value.value && <Nodes of={answer.value.value} asked={asked} />
        : rows && all!.length > 0 && !onlyFindings && (
            <div class="fleet">
              <Table
                label="Clusters"
                rows={rows}
                id={(cluster) => cluster.cluster_id}
                open={(cluster) => go(pathOf(cluster.cluster_id))}
                empty="No cluster matches."
                columns={[
                  {name: 'Cluster', cell: ({cluster_id}) => <a href={pathOf(cluster_id)}>{cluster_id}</a>},
                  {name: 'Nodes', cell: (cluster) => cluster.nodes.toLocaleString('en'), number: true, wide: isLong(rows)},
                  {name: 'Condition', cell: (cluster) => <Health of={cluster} />},
                  ...(anyGone ? [{name: 'Agents gone', cell: (cluster: Cluster) => cluster.nodes - cluster.present || '', number: true, wide: true}] : []),
                  {name: 'Datastore', cell: ({cluster_id}) => <Versions of={facts.get(cluster_id)?.versions ?? []} />, wide: isLong(rows)},
                  {name: 'Primary', cell: ({cluster_id}) => primaryOf(facts.get(cluster_id)), wide: true},
                  {name: 'Needs and runs', grows: true, cell: (cluster) => (
                    <>
                      {Object.entries(needs).map(([need, words]) => {
                        const n = facts.get(cluster.cluster_id)?.needs?.[need]
                        return n && <><span class="chip warn">{n.toLocaleString('en')} {words[2]}</span> </>
                      })}
                      <Frozen of={cluster} />
                      <Runs of={open.filter((run) => run.cluster === cluster.cluster_id)} shown={isLong(rows) ? 1 : shownRuns} />
                    </>
                  )},
                  ...(described ? [{name: 'Labels and description', cell: (cluster: Cluster) => <><LabelLinks of={cluster.labels} within={selector} /> <span class="described">{cluster.description}</span></>, grows: true, wide: isLong(rows)}] : []),
                ]}
              />
            </div>
          )}
      {found.length > 0 && !listsNodes && <FoundFindings of={found} />}
    </>
  )
}

const primaryOf = ({primary, primaries = 0}: Partial<BehindCluster> = {}): string | undefined => (primaries > 1 ? count(primaries, 'node') : primary)

function Frozen({of}: {of: Cluster}): JSX.Element | null {
  const freeze = of.freezes?.[0]
  if (!freeze) return null
  return (
    <div>
      <span class="chip busy">frozen</span>{' '}
      <span class="soft">
        {freeze.reason ?? freeze.name}
        {freeze.until_ts && <>, ends <Ago ts={freeze.until_ts} /></>}
      </span>
    </div>
  )
}

function Runs({of, shown}: {of: Run[]; shown: number}): JSX.Element {
  return (
    <>
      {of.slice(0, shown).map((run, i) => (
        <div key={run.id}>
          <State of={listedState(run)} /> {run.hold?.state === 'GRANTED' ? <a href={'/runs/' + run.id}>{run.hold.node}</a> : <RunLink run={run} />}{' '}
          {i === shown - 1 && of.length > shown && <a href={pathWith('/runs', {cluster: run.cluster})}>and {of.length - shown} more</a>}
        </div>
      ))}
    </>
  )
}

export const clusters: Screen = {path: '/clusters', title: 'Clusters', listed: true, view: Clusters}
