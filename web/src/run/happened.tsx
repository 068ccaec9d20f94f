import type {JSX} from 'preact'
import {read} from '../api/client'
import type {List, Run} from '../api/types'
import {useLoaded} from '../data/load'
import {unitOf} from '../data/runs'
import {Said} from '../ui/said'
import {wordsOf} from '../ui/state'
import {Table} from '../ui/table'
import {Time} from '../ui/time'

interface Event {
  seq: number
  ts: string
  type: string
  node?: string
  stage?: string
  step?: string
  actor?: string
  data?: Record<string, unknown>
}

const shown = 30

/** Happened is what the run did last. */
export function Happened({run}: {run: Run}): JSX.Element {
  const events = useLoaded(
    `events ${run.id}`,
    () => read<List<Event>>(`/runs/${run.id}/events`, {after: Math.max(0, run.seq - shown), limit: shown}),
    0,
  )
  const rows = (events.value.value?.items ?? []).filter(says).toReversed()
  return (
    <details class="happened" onToggle={(event) => event.currentTarget.open && events.again()}>
      <summary>What happened last</summary>
      <Table
        label="What happened last"
        rows={rows}
        id={(event) => String(event.seq)}
        columns={[
          {name: 'When', cell: (event) => <Time ts={event.ts} />},
          {name: 'What', cell: (event) => event.type.replaceAll('.', ' ')},
          {name: 'Where', cell: (event) => [event.stage, event.node, event.step].filter(Boolean).join(' / ')},
          {name: 'Details', cell: (event) => <Said text={details(event, unitOf(run))} />, grows: true},
        ]}
      />
    </details>
  )
}

/** says: that a run no longer waits is said by what it does next. */
function says({type, data}: Event): boolean {
  return type !== 'run.waiting' || data?.message !== undefined
}

function details(event: Event, unit: string): string {
  const {message, reason, state, batch, nodes} = event.data ?? {}
  const parts = [typeof state === 'string' && wordsOf(state), batch !== undefined && `batch ${batch}`, Array.isArray(nodes) ? nodes.slice(0, 5).join(', ') + (nodes.length > 5 ? ' …' : '') : nodes !== undefined && `${nodes} ${unit}s`, message, reason, event.actor && `by ${event.actor}`]
  return parts.filter(Boolean).join('; ')
}
