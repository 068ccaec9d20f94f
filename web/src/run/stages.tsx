import type {JSX} from 'preact'
import type {Plan, Run, Stage, StageSpec} from '../api/types'
import {capital, count, total, unitOf} from '../data/runs'
import {setQuery} from '../router'
import {batchesText} from '../start/stage'
import {Fold} from '../ui/fold'
import {Message} from '../ui/message'
import {Bar} from '../ui/progress'
import {Sign, State} from '../ui/state'
import {Table} from '../ui/table'
import {Lasting} from '../ui/time'
import {awaitsApproval, countsOf, failuresOf, hasBegun, keyOf, nameOf, retryOf, shownState} from './figures'
import {batchesOf, plannedBatches, plannedNodes} from './plan'

const shownGroups = 12

interface Props {
  run: Run
  /** The message at the top of the screen. A stage does not repeat that message. */
  runMessage: string
  shown: Stage | undefined
  plan: Plan | undefined
  specOf: (name: string) => StageSpec | undefined
}

/** Stages lists the run's stages with their groups and batches. Clicking a stage shows its nodes. */
export function Stages({run, runMessage, shown, plan, specOf}: Props): JSX.Element {
  const nodes = (stage: Stage): JSX.Element | null => {
    if (!hasBegun(stage)) return null
    const counts = countsOf(run, stage)
    if (retryOf(run, stage) && total(counts) > (counts.DONE ?? 0)) return <>{(counts.DONE ?? 0).toLocaleString('en')} done before the retry</>
    return (
      <>
        <Bar counts={counts} /> {(counts.DONE ?? 0).toLocaleString('en')} of {total(counts).toLocaleString('en')} done
      </>
    )
  }
  return (
    <section class="run-stages">
      <h2>Stages</h2>
      <Table
        label="Stages"
        rows={run.stages}
        id={keyOf}
        open={(stage) => setQuery({stage: keyOf(stage), state: undefined})}
        selected={shown && keyOf(shown)}
        columns={[
          {name: 'State', cell: (stage) => <StageState run={run} stage={stage} />},
          {name: 'Stage', cell: (stage) => <b>{nameOf(stage)}</b>},
          {name: 'What it does or waits for', cell: (stage) => <Doing run={run} stage={stage} runMessage={runMessage} plan={plan} spec={specOf(stage.name)} />, grows: true},
          ...(run.campaign ? [] : [{name: 'Batch', cell: (stage: Stage) => (stage.batch ? [stage.batch, !run.outcome && batchesOf(plan, stage)].filter(Boolean).join(' of ') : ''), wide: true, number: true}]),
          {name: capital(unitOf(run)) + 's', cell: nodes},
          {name: 'Took', cell: (stage) => <Lasting from={stage.start_ts} to={stage.end_ts} />, wide: true, number: true},
        ]}
      />
    </section>
  )
}

/** continuedIn returns the retry of a stage that was not completed or had failures. */
const continuedIn = (run: Run, stage: Stage): Stage | undefined => (stage.state !== 'DONE' || failuresOf(stage) > 0 ? retryOf(run, stage) : undefined)

/** StageState is green only if nothing has failed in the stage. */
export function StageState({run, stage}: {run: Run; stage: Stage}): JSX.Element {
  if (awaitsApproval(stage) || (stage.state === 'RUNNING' && !run.pass?.match(/cleanup|rollback/))) return <State of={shownState(run)} />
  if (continuedIn(run, stage)) return <State of="RETRIED" />
  if (stage.state !== 'DONE' || failuresOf(stage) + (stage.resolved ?? 0) === 0) return <State of={stage.state} />
  return (
    <span class="state warn" title="DONE">
      <Sign state="PENDING_APPROVE" />
      done with failures
    </span>
  )
}

function Doing({run, stage, runMessage, plan, spec}: Pick<Props, 'run' | 'runMessage' | 'plan'> & {stage: Stage; spec: StageSpec | undefined}): JSX.Element {
  const retry = continuedIn(run, stage)
  if (retry) return <span class="soft">continued in {nameOf(retry)}</span>
  const why = stage.waiting ?? stage.error
  // The run's error also says what the run has left behind, so the stage's error is compared part by part.
  const said = why?.explanation ? [why.explanation.headline, ...(why.explanation.cause ?? [])] : [why?.message ?? '']
  const told = said.every((part) => runMessage.includes(part))
  const groups = (stage.groups ?? []).filter((group) => group.state !== 'IDLE' || group.waiting)
  const failed = failuresOf(stage)
  const parts = [
    stage.state === 'PENDING' && toCome(run, stage, plan, spec),
    failed > 0 && told && `${count(failed, unitOf(run))} failed${stage.accepted_failures ? `, ${stage.accepted_failures} accepted` : stage.state === 'DONE' ? ', which the stage allows' : ''}`,
    stage.resolved && `${count(stage.resolved, unitOf(run))} failed, and accepted as done`,
  ]
  return (
    <>
      <Fold>
        {!told && <Message of={why} />}
        {parts.filter(Boolean).join('; ')}
      </Fold>
      {groups.slice(0, shownGroups).map((group) => (
        <div key={group.key}>
          {group.key && <b>{group.key} </b>}
          {group.batch ? 'batch ' + group.batch : 'no batch yet'}
          {group.state === 'OPEN' && group.size ? ` with ${count(group.size, 'node')}` : ''}
          {group.state === 'CHECKING' && run.state !== 'PAUSED' ? ', checking health' : ''}
          {group.waiting?.message && group.waiting.message !== runMessage && <Message of={group.waiting} />}
        </div>
      ))}
      {groups.length > shownGroups && <div class="soft">and {groups.length - shownGroups} more groups</div>}
    </>
  )
}

/** toCome describes the planned nodes and batches of a stage that has not begun. */
function toCome(run: Run, stage: Stage, plan: Plan | undefined, spec: StageSpec | undefined): string {
  const nodes = plannedNodes(plan, stage)
  const planned = nodes ? `will take ${count(nodes, unitOf(run))}${run.campaign ? '' : ' in ' + batchesText(plannedBatches(plan, stage).length)}` : ''
  const asks = spec?.confirmation && spec.confirmation !== 'none' ? 'a confirmation' : spec?.approval && spec.approval !== 'none' ? 'an approval' : ''
  return ['not begun', planned, asks && !stage.approved && !awaitsApproval(stage) && `needs ${asks} first`].filter(Boolean).join('; ')
}
