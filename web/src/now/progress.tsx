import type {JSX} from 'preact'
import type {Run} from '../api/types'
import {isFinal, openStage} from '../data/runs'
import {countsOf} from '../run/figures'
import {Bar} from '../ui/progress'

/** StageBar follows the stage that runs. The counts of the run would show no node as done before its last stage. */
export function StageBar({run}: {run: Run}): JSX.Element {
  const stage = isFinal(run) ? undefined : openStage(run)
  return <Bar counts={stage?.counts ? countsOf(run, stage, undefined) : run.counts} />
}
