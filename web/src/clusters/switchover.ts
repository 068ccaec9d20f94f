import type {Node} from '../api/types'

// Offers the choices that the primaries report. The server decides whether a switchover may start.

export const switchoverPlaybook = 'builtin.switchover'

/** primariesOf returns the primaries whose agents know switchovers, or only the one named by `from`. */
export const primariesOf = (nodes: Node[], from?: string): Node[] => nodes.filter((node) => node.role === 'PRIMARY' && node.upkeep?.switchover && !node.disabled && (!from || node.node_id === from))

/** whyNoChoice says why the successor of a primary cannot be named. */
export const whyNoChoice = ({upkeep}: Node): string | undefined => upkeep!.switchover!.impossible ?? upkeep!.switchover!.no_choice

/** maySucceed reports whether a node can be named as the successor of one of the primaries. */
export function maySucceed({role, status, disabled, shards, upkeep}: Node, primaries: Node[]): boolean {
  const accepts = (primary: Node) => !whyNoChoice(primary) && primary.shards?.some(({id}) => id === shards?.[0]?.id) && !primary.upkeep!.switchover!.barred?.some(({id}) => id === upkeep?.member_id)
  return role !== 'PRIMARY' && status === 'HEALTHY' && !disabled && primaries.some(accepts)
}
