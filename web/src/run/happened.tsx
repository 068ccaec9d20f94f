import type {JSX} from 'preact'
import {read} from '../api/client'
import type {Event, List, Run} from '../api/types'
import {useLoaded} from '../data/load'
import {Said} from '../ui/said'
import {Table} from '../ui/table'
import {Time} from '../ui/time'

const shown = 30

/** Happened lists the last events of a run, in the server's words. */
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
          {name: 'What', cell: (event) => <Said text={event.text ?? event.type} />, grows: true},
          {name: 'By', cell: (event) => event.actor},
        ]}
      />
    </details>
  )
}

/** says is false for the end of a wait: the next event shows that the run continues. */
function says({type, data}: Event): boolean {
  return type !== 'run.waiting' || data?.message !== undefined
}
