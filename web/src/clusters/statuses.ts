import type {Cluster, Hold, Node, NodeReason, Shard} from '../api/types'

/** holdState returns the state to display for a hold that has its node. */
export const holdState = (hold: Hold): string => (hold.overdue ? 'OVERDUE' : hold.state === 'RELEASED' ? 'RELEASED' : 'HELD')

/** isGranted reports whether a hold still has its node out of service. A released hold only waits for the node to become healthy. */
export const isGranted = (hold: Hold | undefined): boolean => hold?.state === 'GRANTED'

/** holdsIn returns the holds of a cluster's held nodes. */
export const holdsIn = ({held}: Cluster): Hold[] => held?.holds.filter(isGranted) ?? []

/** statusOf says that a node is held or disabled. For any other node, it returns the status that the agent reports. */
export function statusOf(node: Node): string {
  return node.hold ? holdState(node.hold) : node.disabled ? 'DISABLED' : node.status
}

const symbols: Record<string, string> = {seconds: 's', milliseconds: 'ms'}

export function lagOf({lag}: Pick<Shard, 'lag'>): string {
  return lag ? `${lag.value.toLocaleString('en', {maximumFractionDigits: lag.value < 100 ? 1 : 0})} ${symbols[lag.unit] ?? lag.unit}` : ''
}

/** greatestLag returns the largest lag among a node's shards. It compares only the lags that have the same unit as the first. */
export function greatestLag(node: Node): string {
  const behind = (node.shards ?? []).filter((shard) => shard.lag)
  const same = behind.filter((shard) => shard.lag!.unit === behind[0]!.lag!.unit)
  const most = same.reduce<Shard | undefined>((most, shard) => (!most || shard.lag!.value > most.lag!.value ? shard : most), undefined)
  return most ? lagOf(most) : ''
}

const isObjection = ({obstacle, actions, lasting}: NodeReason): boolean => obstacle === 'unsafe' && !actions && !lasting

/** objectionOf returns why a node is unsafe to stop, apart from its other work. */
export const objectionOf = (node: Node): string | undefined => (node.reasons?.some(isObjection) ? node.unsafe_to_stop : undefined)

/** whyOf completes statusOf: it says who holds a node and why, or why the node is not healthy. */
export function whyOf({hold, status_reason}: Node): string | undefined {
  if (!hold) return status_reason
  if (hold.state === 'RELEASED') return [!hold.overdue && hold.released_by && 'by ' + hold.released_by, status_reason].filter(Boolean).join('; ')
  return `${hold.overdue ? 'held ' : ''}by ${hold.holder}${hold.reason ? ': ' + hold.reason : ''}`
}
