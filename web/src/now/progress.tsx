import type {JSX} from 'preact'
import type {Counts, Run} from '../api/types'
import {isFinal, total} from '../data/runs'
import {countsOf} from '../run/figures'
import {Bar} from '../ui/progress'

/** StageBar shows the progress of a run's open stage. Between stages it counts stages, and otherwise all nodes of the run. */
export function StageBar({run}: {run: Run}): JSX.Element | null {
  if (run.hold) return null
  const between = Boolean(run.start_ts && run.progress && !run.progress.stage) && !isFinal(run) // the next stage has not chosen its nodes
  const counts = between ? stagesOf(run) : countsOf(run)
  return (
    <span class="counted">
      <Bar counts={counts} /> {(counts.DONE ?? 0).toLocaleString('en')}/{total(counts).toLocaleString('en')}
      {between && ' stages'}
    </span>
  )
}

function stagesOf(run: Run): Counts {
  const counts: Counts = {}
  for (const {state} of run.stages) counts[state] = (counts[state] ?? 0) + 1
  return counts
}
