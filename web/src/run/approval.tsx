import type {JSX} from 'preact'
import {read} from '../api/client'
import type {Action, Grid, Run, RunNode, Stage} from '../api/types'
import type {Live} from '../data/live'
import {useLoaded} from '../data/load'
import type {RunNodes} from '../data/nodes'
import {count, unitOf, failureStates} from '../data/runs'
import {Message} from '../ui/message'
import {State} from '../ui/state'
import {Ago, Lasting, Time} from '../ui/time'
import {ChangeList, RestOfRun} from './ahead'
import {hasBegun, keyOf, nameOf, progressOf} from './figures'
import type {Ahead} from './plan'
import {readStageGrid} from './stage_nodes'
import {StageState} from './stages'

/** Approval shows an approver what has changed, what will happen, and how the previous stage went. */
export function Approval({run, live, fresh, known}: {run: Run; live: Live; fresh: Ahead; known: Ahead}): JSX.Element {
  const plan = fresh.plan ?? known.plan
  const before = run.stages.findLast((stage) => hasBegun(stage) && stage.total > 0)
  const nodes = live.nodes.value
  const question = run.waiting?.data?.message
  return (
    <div class="approval">
      {typeof question === 'string' && <p class="question">{question}</p>}
      {plan?.changes?.total ? <ChangeList changes={plan.changes} /> : null}
      <p class="soft" role="status">
        Requested {run.requested_by && `by ${run.requested_by}, `}
        <Ago ts={run.created_ts} />
        {run.reason && `: ${run.reason}`}.{' '}
        {fresh.problem ? (
          <span class="problem">The {unitOf(run)}s cannot be checked now: {fresh.problem.message}</span>
        ) : !fresh.plan ? (
          `Checking the ${unitOf(run)}s…`
        ) : run.campaign ? null : (
          <>
            {!fresh.plan.changes?.nodes_compared ? 'The state of the nodes at that time is unknown. ' : fresh.plan.changes.total === 0 && 'Nothing has changed since. '}
            The nodes were checked at <Time ts={fresh.plan.observed_ts} />.
          </>
        )}
      </p>
      <div class="sides">
        <section aria-label="What will happen">
          <h3 class="side">What will happen</h3>
          {plan ? <RestOfRun run={run} plan={plan} /> : <p class="soft">{fresh.problem ? 'The plan is not known.' : 'Making the plan…'}</p>}
        </section>
        {before && nodes && <Result key={keyOf(before)} run={run} stage={before} nodes={nodes} />}
      </div>
    </div>
  )
}

const shownNodes = 3

/** Result shows the outcome of a stage, with the output of a few nodes. Failed nodes come first. */
function Result({run, stage, nodes}: {run: Run; stage: Stage; nodes: RunNodes}): JSX.Element {
  const records = useLoaded(`result ${run.id} ${nodes.revision}`, async () => {
    const {revision, states, batches} = await readStageGrid(run, stage)
    const names = revision === nodes.revision ? nodes.names : (await read<Grid>(`/runs/${run.id}/grid`)).nodes
    const failed = (place: number): boolean => failureStates.includes(states.values[states.of[place]!]!)
    const taken = [...names.keys()].filter((place) => batches.of[place]! >= 0 || failed(place))
    const first = [...taken.filter(failed), ...taken.filter((place) => !failed(place))].slice(0, shownNodes)
    return Promise.all(first.map((place) => read<RunNode>(`/runs/${run.id}/nodes/${encodeURIComponent(names[place]!)}`)))
  }, 0)
  const shown = records.value.value
  return (
    <section aria-label="What has happened">
      <h3 class="side">What has happened</h3>
      <p>
        <b>{nameOf(stage)}</b> <StageState run={run} stage={stage} />{' '}
        <span class="soft">
          {progressOf(stage.counts ?? {}, 'done', undefined).join(', ')}, in <Lasting from={stage.start_ts} to={stage.end_ts} />
        </span>
      </p>
      {records.problem.value && <p class="problem">{records.problem.value.message}</p>}
      {shown?.map((node) => <NodeResult key={node.node} stage={stage} node={node} />)}
      {shown && stage.total > shown.length && <p class="soft">and {count(stage.total - shown.length, 'more ' + unitOf(run))}</p>}
    </section>
  )
}

function NodeResult({stage, node}: {stage: Stage; node: RunNode}): JSX.Element {
  const entry = node.stages?.findLast(({name, pass}) => name === stage.name && pass === stage.pass)
  const attempts = (node.actions ?? []).filter((action) => action.stage === stage.name && action.pass === stage.pass)
  const child = node.children?.findLast((one) => one.stage === stage.name)
  return (
    <div class="result">
      <p>
        <State of={entry?.state ?? node.state} /> <b>{node.node}</b> {child && <a href={'/runs/' + child.run_id}>its run</a>}
      </p>
      {entry?.reason && <p class={entry.state === 'DONE' ? 'soft' : 'problem'}>{entry.reason === node.error?.message ? <Message of={node.error} /> : entry.reason}</p>}
      {attempts.filter((action) => action === attempts.findLast(({step}) => step === action.step)).map((action) => (
        <StepResult key={action.id} action={action} />
      ))}
    </div>
  )
}

function StepResult({action}: {action: Action}): JSX.Element {
  const output = [action.stdout_tail, action.stderr_tail].map((text) => text?.trimEnd()).filter(Boolean).join('\n') || (action.payload ? JSON.stringify(action.payload) : '')
  return (
    <figure>
      <figcaption>
        {action.step}: {action.state.toLowerCase()}
        {action.attempt > 1 && ` at attempt ${action.attempt}`}
        {action.exit_code ? `, exit code ${action.exit_code}` : ''}, <Lasting from={action.start_ts} to={action.finish_ts} />
        {!output && ', no output'}
      </figcaption>
      {output && <pre tabIndex={0}>{output}</pre>}
    </figure>
  )
}
