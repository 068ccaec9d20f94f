import type {JSX} from 'preact'
import {useEffect, useMemo, useState} from 'preact/hooks'
import {read} from '../api/client'
import type {Run} from '../api/types'
import {byAttribute, byBatch, byState, type Batch, type Column, type NodeGroup} from '../data/groups'
import type {Live} from '../data/live'
import {useLast, useLoaded} from '../data/load'
import type {RunNodes} from '../data/nodes'
import {capital, nodeStates, unitOf} from '../data/runs'
import {query, setQuery} from '../router'
import {Grid} from '../ui/grid'
import {State, wordsOf} from '../ui/state'
import {Table} from '../ui/table'

interface Props {
  live: Live
  run: Run
  states: string[]
  selected: string | undefined
  open: (node: string) => void
}

/** How often the nodes are chosen and grouped again while their states change. */
const groupEvery = 1000

const rank = (state: string): number => (nodeStates.indexOf(state) + nodeStates.length + 1) % (nodeStates.length + 1)

/** Nodes are all nodes of the run, as cells or as rows. */
export function Nodes(props: Props): JSX.Element | null {
  const nodes = props.live.nodes.value
  return nodes ? <All nodes={nodes} {...props} /> : null
}

function All({live, run, nodes, states, selected, open}: Props & {nodes: RunNodes}): JSX.Element {
  const text = query.value.get('find') ?? ''
  const order = query.value.get('order') ?? ''
  const asTable = query.value.get('as') === 'table'
  const changes = useSlowly(live)
  const chosen = useMemo(() => nodes.choose(states, text), [nodes, states.join(), text, states.length ? changes : 0])
  const isChosen = useMemo(() => {
    if (chosen.length === nodes.names.length) return () => true
    const set = new Set(chosen)
    return (place: number) => set.has(place)
  }, [chosen, nodes])
  const attributes = useAttributes(run, nodes)
  const groups = useGroups(attributes, run, nodes, order, changes)
  const unit = unitOf(run)
  const all = nodes.names.length.toLocaleString('en')
  return (
    <section>
      <h2>
        {capital(unit)}s <span class="soft">{chosen.length === nodes.names.length ? all : `${chosen.length.toLocaleString('en')} of ${all}`}</span>
      </h2>
      <form class="filter" onSubmit={(event) => event.preventDefault()}>
        <label>
          find
          <input type="search" data-find value={text} placeholder="a part of the name" onInput={(event) => setQuery({find: event.currentTarget.value})} />
        </label>
        <label>
          order
          <select onChange={(event) => setQuery({order: event.currentTarget.value})}>
            {[['', 'by name'], ['state', 'by state'], ...(run.campaign ? [] : [['batch', 'by batch']]), ...Object.keys(attributes).map((name) => ['attribute.' + name, 'by ' + name])].map(([value, name]) => (
              <option key={value} value={value} selected={value === order}>
                {name}
              </option>
            ))}
          </select>
        </label>
        <label>
          as
          <select value={asTable ? 'table' : ''} onChange={(event) => setQuery({as: event.currentTarget.value})}>
            <option value="">cells</option>
            <option value="table">table</option>
          </select>
        </label>
      </form>
      {asTable ? (
        <Table
          label={capital(unit) + 's'}
          rows={order ? groups.flatMap((group) => group.places).filter(isChosen) : chosen}
          id={(place) => nodes.names[place]!}
          open={(place) => open(nodes.names[place]!)}
          selected={selected}
          empty={`No ${unit} fits.`}
          columns={[
            {name: 'State', cell: (place) => <State of={nodes.at(place).state} />},
            {name: capital(unit), cell: (place) => nodes.names[place], grows: true},
          ]}
        />
      ) : (
        <Grid live={live} unit={unit} groups={groups} isChosen={isChosen} selected={selected} open={open} />
      )}
    </section>
  )
}

type Attributes = Record<string, Column>
const none: Attributes = {}

/** useAttributes are those of the nodes, by name. They are read once the nodes are shown, which does not depend on them. */
function useAttributes(run: Run, nodes: RunNodes): Attributes {
  const grid = useLoaded(`attributes ${run.id} ${nodes.revision}`, () => read<{attributes: Attributes}>(`/runs/${run.id}/grid`, {attributes: 'true'}), 0)
  return grid.value.value?.attributes ?? none
}

/** useGroups are the nodes in the order that is asked for. */
function useGroups(attributes: Attributes, run: Run, nodes: RunNodes, order: string, changes: number): NodeGroup[] {
  const opened = order === 'batch' ? run.stages.reduce((sum, stage) => sum + stage.batch, 0) : 0
  const grid = useLoaded(`${run.id} ${nodes.revision} ${order === 'batch'} ${opened}`, async () => {
    return order === 'batch' ? read<{revision: string; batches: Column<Batch>}>(`/runs/${run.id}/grid`, {batches: 'true'}) : undefined
  }, 0)
  const batches = useLast(grid.value.value?.batches)
  return useMemo(() => {
    const column = attributes[order.replace('attribute.', '')]
    if (order === 'state') return byState(nodes, rank, wordsOf)
    if (order === 'batch' && batches?.of.length === nodes.names.length) return byBatch(batches, run.stages)
    if (order.startsWith('attribute.') && column?.of.length === nodes.names.length) return byAttribute(column)
    return [{label: '', places: nodes.names.map((_, i) => i)}]
  }, [nodes, order, batches, attributes, order === 'state' ? changes : 0])
}

/** useSlowly follows the changes of states, not more often than once a second. */
function useSlowly(live: Live): number {
  const [seen, setSeen] = useState(0)
  useEffect(() => {
    const timer = setInterval(() => setSeen(live.changes.peek()), groupEvery)
    return () => clearInterval(timer)
  }, [live])
  return seen
}
