import type {JSX} from 'preact'
import type {Plan, Run, Stage, StageSpec} from '../api/types'
import {now} from '../data/clock'
import {isFinal} from '../data/runs'
import {setQuery} from '../router'
import {Bar, Numbers} from '../ui/progress'
import {countsOf, hasBegun, nameOf, participleOf, progressOf, retryOf, timeLeft} from './figures'
import {batchesOf, plannedNodes} from './plan'

/** wholeRun stands in the address in the place of a stage. */
export const wholeRun = '*'

/** A cluster in either state may be waiting, which its row says. */
const ofClusters = {RUNNING: 'begun', PENDING: 'not begun'}

interface Props {
  run: Run
  /** Undefined for the whole run. */
  stage: Stage | undefined
  spec: StageSpec | undefined
  plan: Plan | undefined
  /** The reader has chosen what is shown, so it does not follow the run. */
  pinned: boolean
  states: string[]
}

/** Progress says how far a stage is, or the whole run. */
export function Progress({run, stage, spec, plan, pinned, states}: Props): JSX.Element {
  const counts = !stage ? run.counts : hasBegun(stage) ? countsOf(run, stage) : {PENDING: plannedNodes(plan, stage)}
  const [first, ...rest] = progressOf(counts, stage ? participleOf(stage, spec) : 'done', stage && timeLeft(run, stage, batchesOf(plan, stage) ?? stage.batches, now.value))
  const unknown = stage && !hasBegun(stage) && !counts.PENDING
  const show = (what: string | undefined) => () => setQuery({stage: what, state: undefined})
  return (
    <section class="run-progress" aria-label="Progress">
      {(stage || pinned) && (
        <div class="title">
          <p>
            <span class="soft">{stage ? `Stage ${nameOf(stage)}: ` : 'Whole run: '}</span>
            <b>{unknown ? (isFinal(run) ? 'not reached' : 'not begun') : first}</b>
            {!unknown && rest.map((part) => ', ' + part).join('')}
            {stage && retryOf(run, stage) && <span class="soft"> before the retry</span>}
          </p>
          <span>
            {pinned && !isFinal(run) && (
              <button type="button" class="plain" onClick={show(undefined)}>
                Follow the run
              </button>
            )}
            {stage && (run.stages.length > 1 || isFinal(run)) && (
              <button type="button" class="plain" onClick={show(isFinal(run) ? undefined : wholeRun)}>
                Whole run
              </button>
            )}
          </span>
        </div>
      )}
      <Bar counts={counts} big />
      {!unknown && <Numbers counts={counts} words={run.campaign && ofClusters} chosen={states} choose={(chosen) => setQuery({state: chosen.join()})} />}
    </section>
  )
}
