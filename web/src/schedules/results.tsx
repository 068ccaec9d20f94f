import type {JSX} from 'preact'
import type {Schedule, ScheduleResult} from '../api/types'
import {Mark} from '../ui/mark'
import {State} from '../ui/state'

/** LastRun shows the state of a schedule's last run. If the latest start was rejected, or no run exists, it shows that result instead. */
export function LastRun({results, last_run_id, last_run_state}: Schedule): JSX.Element | null {
  const newest = results?.[0]
  if (newest && (newest.state === 'REJECTED' || !last_run_id)) return <Result {...newest} />
  return last_run_id ? <Started id={last_run_id} state={last_run_state} /> : null
}

/** Result shows the outcome of one due time. If a run was started, it shows the run's state, because the run may have failed. */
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
