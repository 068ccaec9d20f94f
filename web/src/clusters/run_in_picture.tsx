import type {JSX} from 'preact'
import {useEffect, useMemo, useState} from 'preact/hooks'
import type {Plan, Run} from '../api/types'
import {Live} from '../data/live'
import {isFinal, messageOf, total} from '../data/runs'
import {StageBar} from '../now/progress'
import {shownState} from '../run/figures'
import {followedStage, plannedBatches, useAhead} from '../run/plan'
import {Fold} from '../ui/fold'
import {Message} from '../ui/message'
import {State} from '../ui/state'
import {Drawing, useKeptUp, usePicture} from './picture'

/** The screen of a larger run has only its cells. */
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

/** RunPicture is a run in the picture of its cluster. A run that had ended before it was opened has none: the cluster has changed since. */
export function RunPicture(props: Props): JSX.Element | null {
  const {run} = props
  const [opened, setOpened] = useState(!isFinal(run))
  if (!opened && !isFinal(run)) setOpened(true) // it is retried
  return opened && !run.campaign && total(run.counts) <= maxNodes ? <Marked {...props} /> : null
}

function Marked({run, plan, selected, open}: Props): JSX.Element | null {
  const [picture, loaded] = usePicture(run.cluster, {run_id: run.id})
  useKeptUp(loaded.again, run.seq)
  return picture && picture.total <= maxNodes ? <Drawing picture={picture} next={nextOf(run, plan)} selected={selected} open={open} /> : null
}

interface LineProps {
  id: string
  /** Reads the picture again. It is absent if the picture has no marks. */
  again: (() => void) | undefined
  setNext: (nodes: string[]) => void
}

/** RunLine is the run that moves through a cluster, on the screen of that. */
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
  useKeptUp(again ?? nothing, run.seq)
  return (
    <>
      <State of={shownState(run)} />
      <a href={'/runs/' + run.id}>{run.playbook.name}</a>
      <StageBar run={run} />
      <div>
        <Fold>
          <Message of={messageOf(run)} />
        </Fold>
      </div>
    </>
  )
}
