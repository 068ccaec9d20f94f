import type {JSX} from 'preact'
import {useEffect, useMemo, useState} from 'preact/hooks'
import type {Plan, Run} from '../api/types'
import {Live} from '../data/live'
import {isFinal, total} from '../data/runs'
import {StageBar} from '../now/progress'
import {listedState} from '../run/figures'
import {RunMessage} from '../run/writes'
import {followedStage, plannedBatches, useAhead} from '../run/plan'
import {Fold} from '../ui/fold'
import {State} from '../ui/state'
import {Drawing, useReloadOnChange, usePicture} from './picture'

/** A run with more nodes than this shows only the grid, without the picture of the cluster. */
const maxNodes = 16

/** nextOf returns the nodes of the next batch of each group. */
function nextOf(run: Run, plan: Plan | undefined): string[] {
  const stage = followedStage(run, plan)
  const batches = stage ? plannedBatches(plan, stage) : []
  return batches.filter(({group}, i) => batches.findIndex((one) => one.group === group) === i).flatMap(({names}) => names)
}

interface Props {
  run: Run
  plan: Plan | undefined
  selected: string | undefined
  open: (node: string) => void
}

/**
 * RunPicture shows a run's progress in the picture of its cluster.
 * It shows nothing if the run ended before the screen was opened, because the cluster may have changed since.
 */
export function RunPicture(props: Props): JSX.Element | null {
  const {run} = props
  const [opened, setOpened] = useState(!isFinal(run))
  if (!opened && !isFinal(run)) setOpened(true) // the run is being retried
  return opened && !run.campaign && total(run.counts) <= maxNodes ? <Marked {...props} /> : null
}

function Marked({run, plan, selected, open}: Props): JSX.Element | null {
  const [picture, loaded] = usePicture(run.cluster, {run_id: run.id})
  useReloadOnChange(loaded.again, run.seq)
  return picture && picture.total <= maxNodes ? <Drawing picture={picture} next={nextOf(run, plan)} selected={selected} open={open} /> : null
}

interface LineProps {
  id: string
  /** Reloads the picture. It is undefined if the picture does not show the run's progress on each node. */
  again: (() => void) | undefined
  setNext: (nodes: string[]) => void
}

/** RunLine summarizes the current run on the screen of its cluster. */
export function RunLine({id, ...rest}: LineProps): JSX.Element {
  const live = useMemo(() => new Live(id), [id])
  useEffect(() => live.start(), [live])
  const run = live.run.value
  return <div class="run-line">{run && <Followed run={run} {...rest} />}</div>
}

const nothing = (): void => {}

function Followed({run, again, setNext}: Omit<LineProps, 'id'> & {run: Run}): JSX.Element {
  const next = nextOf(run, useAhead(run, {needed: Boolean(again)}).plan)
  useEffect(() => setNext(next), [next.join()])
  useReloadOnChange(again ?? nothing, run.seq)
  return (
    <>
      <State of={listedState(run)} />
      <a href={'/runs/' + run.id}>{run.playbook.name}</a>
      <StageBar run={run} />
      <div>
        <Fold>
          <RunMessage run={run} />
        </Fold>
      </div>
    </>
  )
}
