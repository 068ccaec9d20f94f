import type {Batch, Column, Stage} from '../api/types'
import type {RunNodes} from './nodes'

/** NodeGroup is a labelled set of nodes. Its places are indexes into the run's list of nodes. */
export interface NodeGroup {
  label: string
  places: number[]
}

const natural = new Intl.Collator('en', {numeric: true})

/** byColumn groups nodes by their value in a column, and sorts the groups with compare. Nodes without a value come last. */
function byColumn<T>(column: Column<T>, compare: (a: T, b: T) => number, label: (value: T) => string, none: string): NodeGroup[] {
  const groups = column.values.map((value) => ({value, label: label(value), places: [] as number[]}))
  const rest: number[] = []
  column.of.forEach((at, place) => (at < 0 ? rest : groups[at]!.places).push(place))
  const sorted = groups
    .filter((group) => group.places.length)
    .sort((a, b) => compare(a.value, b.value))
    .map(({label, places}) => ({label, places}))
  return rest.length ? [...sorted, {label: none, places: rest}] : sorted
}

export function byAttribute(column: Column): NodeGroup[] {
  return byColumn(column, natural.compare, String, 'without a value')
}

/** byBatch groups nodes by batch, in the run's order. Nodes that have no batch yet come last. */
export function byBatch(column: Column<Batch>, stages: Stage[]): NodeGroup[] {
  const at = (batch: Batch): number =>
    stages.findIndex((stage) => stage.name === batch.stage && stage.pass === batch.pass && stage.pass_number === batch.pass_number)
  return byColumn(
    column,
    (a, b) => at(a) - at(b) || natural.compare(a.group ?? '', b.group ?? '') || a.batch - b.batch,
    (batch) => `${batch.stage}${batch.group ? ', ' + batch.group : ''}, batch ${batch.batch}`,
    'in no batch yet',
  )
}

export function byState(nodes: RunNodes, rank: (state: string) => number, label: (state: string) => string): NodeGroup[] {
  const groups = new Map<string, number[]>()
  for (let i = 0; i < nodes.names.length; i++) {
    const {state} = nodes.at(i)
    const places = groups.get(state)
    if (places) places.push(i)
    else groups.set(state, [i])
  }
  return [...groups].sort(([a], [b]) => rank(a) - rank(b)).map(([state, places]) => ({label: label(state), places}))
}
