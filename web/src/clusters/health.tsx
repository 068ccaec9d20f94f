import type {JSX} from 'preact'
import type {Cluster} from '../api/types'
import {Mark} from '../ui/mark'

/** Health summarizes the health of a cluster's nodes. It is green only if every node is healthy. */
export function Health({of: {nodes, present, unhealthy = 0, disabled = 0}}: {of: Cluster}): JSX.Element {
  const n = (number: number): string => number.toLocaleString('en')
  if (nodes === 0) return <Mark like="SKIPPED">no nodes</Mark>
  if (unhealthy) return <Mark like="UNHEALTHY">{n(unhealthy)} unhealthy</Mark>
  if (disabled) return <Mark like="DISABLED">{n(disabled)} disabled</Mark>
  return present < nodes ? <Mark like="INCOMPLETE">{n(nodes - present)} gone</Mark> : <Mark like="HEALTHY">all healthy</Mark>
}
