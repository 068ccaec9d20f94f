import type {JSX} from 'preact'
import type {Node} from '../api/types'
import {Ago} from '../ui/time'

/** LastSeen is when the agent of a node was last known to be there. While its key has a lease, it is, even if it has nothing new to say. */
export function LastSeen({of}: {of: Node}): JSX.Element {
  if (of.present && !of.no_lease && of.status !== 'UNREACHABLE') return <span class="soft">just now</span>
  return <Ago ts={of.present ? of.observed_ts : (of.gone_ts ?? of.observed_ts)} />
}
