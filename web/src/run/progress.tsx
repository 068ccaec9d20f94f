import type {JSX} from 'preact'
import type {Plan, Run, Stage, StageSpec} from '../api/types'
import {now} from '../data/clock'
import {isFinal} from '../data/runs'
import {setQuery} from '../router'
import {Bar, Numbers} from '../ui/progress'
import {countsOf, hasBegun, nameOf, participleOf, progressOf, retryOf, timeLeft} from './figures'
import {batchesOf, plannedNodes} from './plan'

/** wholeRun is the value of the URL's stage parameter that selects the whole run. */
export const wholeRun = '*'

/** The labels for a campaign's clusters. They avoid "running", because a cluster in either state may be waiting. */
const ofClusters = {RUNNING: 'begun', PENDING: 'not begun'}

interface Props {
  run: Run
  /** Undefined for the whole run. */
  stage: Stage | undefined
  spec: StageSpec | undefined
  plan: Plan | undefined
  /** True if the user has selected a stage or the whole run. The view then stops following the current stage. */
  pinned: boolean
  states: string[]
}

/** Progress shows the progress of a stage, or of the whole run. */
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
            <span class="soft">{run.campaign?.implicit ? 'Clusters: ' : stage ? `Stage ${nameOf(stage)}: ` : 'Whole run: '}</span>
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
