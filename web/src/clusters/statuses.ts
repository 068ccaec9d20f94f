import type {Node, Shard} from '../api/types'

/** statusOf returns DISABLED for a disabled node, and otherwise the status that the agent reports. */
export function statusOf(node: Node): string {
  return node.disabled ? 'DISABLED' : node.status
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

/** objectionOf returns why a node is unsafe to stop, unless that reason only repeats the node's other work. */
export const objectionOf = (node: Node): string | undefined => (node.unsafe_to_stop === node.upkeep?.other_work?.[0]?.what ? undefined : node.unsafe_to_stop)
