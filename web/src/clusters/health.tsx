import type {JSX} from 'preact'
import {read} from '../api/client'
import type {Cluster, List} from '../api/types'
import {count} from '../data/runs'
import {Mark} from '../ui/mark'

/** readClusters lists the clusters with their holds. In the result, `unhealthy` leaves out the nodes that a hold excuses. */
export async function readClusters(): Promise<List<Cluster>> {
  const list = await read<List<Cluster>>('/clusters', {holds: 'true'})
  return {...list, items: list.items.map((one) => (one.held ? {...one, unhealthy: one.held.faults, first_unhealthy: one.held.first_fault ?? ''} : one))}
}

/** Health summarizes the health of a cluster's nodes. It is green only if every node is healthy. */
export function Health({of: {nodes, present, unhealthy = 0, disabled = 0, held}}: {of: Cluster}): JSX.Element {
  const n = (number: number): string => number.toLocaleString('en')
  if (nodes === 0) return <Mark like="SKIPPED">no nodes</Mark>
  if (unhealthy) return <Mark like="UNHEALTHY">{n(unhealthy)} unhealthy</Mark>
  if (held?.overdue) return <Mark like="OVERDUE">{count(held.overdue, 'hold')} overdue</Mark>
  if (held) return <Mark like="HELD">{n(held.holds.length)} held</Mark>
  if (disabled) return <Mark like="DISABLED">{n(disabled)} disabled</Mark>
  return present < nodes ? <Mark like="INCOMPLETE">{n(nodes - present)} gone</Mark> : <Mark like="HEALTHY">all healthy</Mark>
}
