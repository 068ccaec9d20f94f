import type {JSX} from 'preact'
import type {Run} from '../api/types'
import {total} from '../data/runs'
import {countsOf} from '../run/figures'
import {Bar} from '../ui/progress'

/** StageBar is how far a run is: in its open stage, or else as a whole. */
export function StageBar({run}: {run: Run}): JSX.Element {
  const counts = countsOf(run)
  return (
    <span class="counted">
      <Bar counts={counts} /> {(counts.DONE ?? 0).toLocaleString('en')}/{total(counts).toLocaleString('en')}
    </span>
  )
}
