import type {JSX} from 'preact'
import type {Schedule, ScheduleResult} from '../api/types'
import {Mark} from '../ui/mark'
import {State} from '../ui/state'

/** LastRun is what the last run of a schedule is now, or that the last due time has started none for a reason that somebody should look at. */
export function LastRun({results, last_run_id, last_run_state}: Schedule): JSX.Element | null {
  const newest = results?.[0]
  if (newest && (newest.state === 'REJECTED' || !last_run_id)) return <Result {...newest} />
  return last_run_id ? <Started id={last_run_id} state={last_run_state} /> : null
}

/** Result is what became of a due time. That a run was started does not mean that it went well. */
export function Result({state, run_id, run_state}: ScheduleResult): JSX.Element {
  if (run_id) return <Started id={run_id} state={run_state} />
  return state === 'SKIPPED' ? <Mark like="SKIPPED">skipped</Mark> : <Mark like="FAILED">not started</Mark>
}

function Started({id, state}: {id: string; state: string | undefined}): JSX.Element {
  if (!state) return <Mark like="SKIPPED">expired</Mark>
  return (
    <a href={'/runs/' + id}>
      <State of={state} />
    </a>
  )
}
