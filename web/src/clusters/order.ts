import type {Node} from '../api/types'
import {nodeStates} from '../data/runs'
import {harmless, harmOf, problemsOf} from './condition'
import {statusOf} from './statuses'

const natural = new Intl.Collator('en', {numeric: true})

let last: {names: string[]; places: number[]} = {names: [], places: []}

/** byName sorts node-2 before node-10. Natural sorting is slow for many nodes, so the order is cached until the names change. */
export function byName(nodes: Node[]): Node[] {
  if (nodes.length !== last.names.length || nodes.some((node, i) => node.node_id !== last.names[i])) {
    const names = nodes.map((node) => node.node_id)
    last = {names, places: names.map((_, i) => i).sort((a, b) => natural.compare(names[a]!, names[b]!))}
  }
  return last.places.map((place) => nodes[place]!)
}

/** worstFirst orders nodes by the harm of their worst problem. Otherwise it keeps their order. */
export function worstFirst(nodes: Node[]): Node[] {
  const ranks: Node[][] = Array.from({length: harmless + 1}, () => [])
  for (const node of nodes) ranks[harmOf(problemsOf(node))]!.push(node)
  return ranks.flat()
}

/** byStatus groups nodes by status, and keeps their order within a group. Unknown statuses and those that need attention come first. */
export function byStatus(nodes: Node[]): [string, Node[]][] {
  const groups = new Map<string, Node[]>()
  for (const node of nodes) {
    const status = statusOf(node)
    const group = groups.get(status)
    if (group) group.push(node)
    else groups.set(status, [node])
  }
  return [...groups].sort(([a], [b]) => nodeStates.indexOf(a) - nodeStates.indexOf(b))
}
