import type {Node, Plan} from '../api/types'
import {namesOf} from '../data/runs'

// Offers the choices that the primaries report. The server decides whether a switchover may start.

export const switchoverPlaybook = 'builtin.switchover'

/** primariesOf returns the primaries whose agents know switchovers, or only the one named by `from`. */
export const primariesOf = (nodes: Node[], from?: string): Node[] => nodes.filter((node) => node.role === 'PRIMARY' && node.upkeep?.switchover && !node.disabled && !node.hold && (!from || node.node_id === from))

/** whyNoChoice says why the successor of a primary cannot be named. */
export const whyNoChoice = ({upkeep}: Node): string | undefined => upkeep!.switchover!.impossible ?? upkeep!.switchover!.no_choice

/** maySucceed reports whether a node can be named as the successor of one of the primaries. */
export function maySucceed({role, status, disabled, hold, shards, upkeep}: Node, primaries: Node[]): boolean {
  const accepts = (primary: Node) => !whyNoChoice(primary) && primary.shards?.some(({id}) => id === shards?.[0]?.id) && !primary.upkeep!.switchover!.barred?.some(({id}) => id === upkeep?.member_id)
  return role !== 'PRIMARY' && status === 'HEALTHY' && !disabled && !hold && primaries.some(accepts)
}

/** switchoverFacts names the primaries that a planned switchover moves, and their successor. */
export function switchoverFacts({stages, params}: Plan): [string, string][] {
  const planned = stages[0]?.batches.flatMap(({nodes}) => nodes) ?? []
  const old = planned.filter(({role, steps}) => role === 'PRIMARY' && !steps[0]?.skipped).map(({node}) => node)
  return old.length ? [['old primary', namesOf(old)], ['new primary', String(params?.to || 'a replica that the driver chooses')]] : []
}
