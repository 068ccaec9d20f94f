import type {JSX} from 'preact'
import {useEffect, useMemo, useState} from 'preact/hooks'
import {read} from '../api/client'
import type {Column, Grid as NodeGrid, Plan, Run, Stage} from '../api/types'
import {byAttribute, byBatch, byState, type NodeGroup} from '../data/groups'
import type {Live} from '../data/live'
import {useLast, useLoaded} from '../data/load'
import type {RunNodes} from '../data/nodes'
import {capital, nodeStates, unitOf} from '../data/runs'
import {query, setQuery} from '../router'
import {Grid} from '../ui/grid'
import {State, wordsOf} from '../ui/state'
import {Table} from '../ui/table'
import {mostChosen, useBoxes, type Choice} from './choice'
import {hasBegun, nameOf} from './figures'
import {plannedBatches} from './plan'
import {outside, useView, type View} from './stage_nodes'

interface Props {
  live: Live
  run: Run
  /** Undefined for the whole run. */
  stage: Stage | undefined
  plan: Plan | undefined
  choice: Choice
  states: string[]
  selected: string | undefined
  open: (node: string) => void
}

/** How often the nodes are filtered and grouped again while their states change, in milliseconds. */
const groupEvery = 1000

const rank = (state: string): number => (nodeStates.indexOf(state === 'PAUSED' ? 'RUNNING' : state) + nodeStates.length + 1) % (nodeStates.length + 1)

/** Nodes are the nodes of a stage or of the whole run, as cells or as rows. */
export function Nodes(props: Props): JSX.Element | null {
  const all = props.live.nodes.value
  return all ? <Viewed all={all} {...props} /> : null
}

function Viewed(props: Props & {all: RunNodes}): JSX.Element | null {
  const {live, run, all, stage, plan} = props
  const changes = live.changes.value
  const view = useView(run, all, stage, plan, query.value.get('order') === 'batch')
  return view ? <All {...props} view={view} version={changes} /> : null
}

function All(props: Props & {all: RunNodes; view: View; version: number}): JSX.Element {
  const {live, run, all, view, version, stage, states, choice, selected, open} = props
  const {nodes} = view
  const text = query.value.get('find') ?? ''
  const order = query.value.get('order') ?? ''
  const asTable = query.value.get('as') === 'table'
  const changes = useThrottledChanges(live)
  const members = useMemo(() => [...nodes.names.keys()].filter((place) => nodes.states[place] !== outside), [nodes])
  const fitting = useMemo(() => nodes.choose(states, text).filter((place) => nodes.states[place] !== outside), [nodes, states.join(), text, states.length ? changes : 0])
  const filtered = fitting.length < members.length
  const fits = useMemo(() => {
    const set = filtered ? new Set(fitting) : undefined
    return (place: number) => !set || set.has(place)
  }, [fitting, filtered])
  const attributes = useAttributes(run, nodes)
  const groups = useGroups(props, view, members, attributes, order, changes)
  const rows = useMemo(() => (asTable && order ? groups.flatMap((group) => group.places).filter(fits) : fitting), [asTable, groups, fits])
  const stateInRun = (place: number): string => (all.revision === nodes.revision ? all.at(place).state : '')
  const boxes = useBoxes(run, choice, rows, (place) => ({node: nodes.names[place]!, state: stateInRun(place)}))
  const toChoose = choice.possible ? fitting.filter((place) => choice.allows(stateInRun(place))) : []
  const toggle = (place: number): void => {
    const name = nodes.names[place]!
    if (choice.allows(stateInRun(place))) choice.set([name], !choice.names.has(name))
  }
  const unit = unitOf(run)
  const heading = (
    <h2>
      {capital(unit)}s{stage && run.stages.length > 1 && ` of stage ${nameOf(stage)}`}{' '}
      <span class="soft">
        {filtered && fitting.length.toLocaleString('en') + ' of '}
        {members.length.toLocaleString('en')}
      </span>
    </h2>
  )
  if (members.length === 0 && stage) {
    return (
      <section>
        {heading}
        <p class="empty">{hasBegun(stage) ? `The stage targets no ${unit}.` : stage.state === 'PENDING' ? `Its ${unit}s are not known yet.` : `The stage has not worked on any ${unit}.`}</p>
      </section>
    )
  }
  return (
    <section>
      {heading}
      <form class="filter" onSubmit={(event) => event.preventDefault()}>
        <label>
          find
          <input type="search" data-find value={text} placeholder="a part of the name" onInput={(event) => setQuery({find: event.currentTarget.value})} />
        </label>
        <label>
          order
          <select onChange={(event) => setQuery({order: event.currentTarget.value})}>
            {[['', 'by name'], ['state', 'by state'], ['batch', 'by batch'], ...Object.keys(attributes).map((name) => ['attribute.' + name, 'by ' + name])].map(([value, name]) => (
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
        {filtered && toChoose.length > 0 && toChoose.length <= mostChosen && (
          <button type="button" class="plain" onClick={() => choice.set(toChoose.map((place) => nodes.names[place]!), true)}>
            Choose these {toChoose.length.toLocaleString('en')} for a retry
          </button>
        )}
      </form>
      {asTable ? (
        <Table
          label={capital(unit) + 's'}
          rows={rows}
          id={(place) => nodes.names[place]!}
          open={(place) => open(nodes.names[place]!)}
          selected={selected}
          empty={`No ${unit} matches.`}
          columns={[
            ...boxes,
            {name: 'State', cell: (place) => <State of={nodes.at(place).state} />},
            {name: capital(unit), cell: (place) => nodes.names[place], grows: true},
          ]}
        />
      ) : (
        <Grid nodes={nodes} version={version} unit={unit} groups={groups} fits={fits} selected={selected} marked={choice.names} open={open} mark={choice.possible ? toggle : undefined} />
      )}
    </section>
  )
}

type Attributes = Record<string, Column>
const none: Attributes = {}

/** useAttributes loads the nodes' attributes, keyed by attribute name. The grid is drawn without waiting for them. */
function useAttributes(run: Run, nodes: RunNodes): Attributes {
  const grid = useLoaded(`attributes ${run.id} ${nodes.revision}`, () => read<NodeGrid>(`/runs/${run.id}/grid`, {attributes: 'true'}), 0)
  return grid.value.value?.attributes ?? none
}

/** useGroups groups the nodes of a view by state, batch or attribute, as order says. */
function useGroups({run, stage, plan}: Props, {nodes, batches: ofStage}: View, members: number[], attributes: Attributes, order: string, changes: number): NodeGroup[] {
  const ofRun = order === 'batch' && !stage
  const opened = ofRun ? run.stages.reduce((sum, stage) => sum + stage.batch, 0) : 0
  const grid = useLoaded(`${run.id} ${nodes.revision} ${ofRun} ${opened}`, async () => {
    return ofRun ? read<NodeGrid>(`/runs/${run.id}/grid`, {batches: 'true'}) : undefined
  }, 0)
  const last = useLast(grid.value.value?.batches)
  const batches = stage ? ofStage : last
  return useMemo(() => {
    const column = attributes[order.replace('attribute.', '')]
    const known = batches?.of.length === nodes.names.length ? batches : undefined
    let groups = [{label: '', places: members}]
    if (order === 'state') groups = byState(nodes, rank, wordsOf)
    else if (order === 'batch' && stage) groups = withPlanned(known ? byBatch(known, run.stages).filter(({places}) => known.of[places[0]!]! >= 0) : [], plannedBatches(plan, stage), nodes)
    else if (order === 'batch' && known) groups = byBatch(known, run.stages)
    else if (order.startsWith('attribute.') && column?.of.length === nodes.names.length) groups = byAttribute(column)
    return groups.map(({label, places}) => ({label, places: places.filter((place) => nodes.states[place] !== outside)})).filter(({places}) => places.length > 0)
  }, [nodes, members, order, batches, attributes, order === 'state' ? changes : order === 'batch' && plan])
}

/** withPlanned returns the batches that have opened, then those that are planned, then all other nodes. */
function withPlanned(opened: NodeGroup[], planned: {label: string; names: string[]}[], nodes: RunNodes): NodeGroup[] {
  const left = new Map(nodes.names.map((name, place) => [name, place]))
  const take = (name: string): number[] => {
    const place = left.get(name)
    return left.delete(name) ? [place!] : []
  }
  for (const {places} of opened) for (const place of places) take(nodes.names[place]!)
  const groups = planned.map(({label, names}) => ({label, places: names.flatMap(take)}))
  return [...opened, ...groups, {label: 'in no batch yet', places: [...left.values()]}]
}

/** useThrottledChanges returns the run's change counter, throttled to one update per second. */
function useThrottledChanges(live: Live): number {
  const [seen, setSeen] = useState(0)
  useEffect(() => {
    const timer = setInterval(() => setSeen(live.changes.peek()), groupEvery)
    return () => clearInterval(timer)
  }, [live])
  return seen
}
