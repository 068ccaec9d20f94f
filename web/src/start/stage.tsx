import type {JSX} from 'preact'
import {useState} from 'preact/hooks'
import type {Plan, PlanStage, PlanStep} from '../api/types'
import {neighbourName} from '../data/nodes'
import {count} from '../data/runs'
import {nameOf} from '../run/figures'
import {causedBy, Message} from '../ui/message'

type Batch = PlanStage['batches'][number]

/** How many batches, nodes per batch and per-node arguments are shown at first. `more` is the number of items that each click adds. */
const firstBatches = 48
const firstNodes = 24
const shownArgs = 20
const more = 500

export const batchesText = (n: number): string => (n === 1 ? '1 batch' : `${n.toLocaleString('en')} batches`)

/**
 * PlannedStage shows a stage's steps and planned batches. It folds the steps of a built-in playbook, because the reader has not written them.
 * `begun` is true if the stage has already opened earlier batches.
 */
export function PlannedStage({plan, stage, begun}: {plan: Plan; stage: PlanStage; begun?: boolean}): JSX.Element {
  const nodes = stage.batches.reduce((sum, batch) => sum + batch.nodes.length, 0)
  const later = stage.at_run_time?.some((key) => key !== 'order_by')
  const builtIn = plan.playbook.name.startsWith('builtin.')
  const limits = [
    stage.default_limit && `at most ${stage.default_limit} ${stage.groups?.length ? 'of a group ' : ''}down`,
    stage.keeps_copies && 'each shard keeps its copies',
    stage.max_failures > 0 && `at most ${stage.max_failures} may fail`,
  ].filter(Boolean).join(', ')
  const steps = (
    <ol class="planned-steps" aria-label={'Steps of ' + stage.name}>
      {stage.steps.map((step) => (
        <Step key={step.name} step={step} batches={stage.batches} />
      ))}
    </ol>
  )
  return (
    <div class="planned">
      <h3>
        {nameOf(stage)}{' '}
        <span class="soft">
          {later ? 'its nodes are known once the stages before it have run' : nodes ? `${count(nodes, begun ? 'more node' : 'node')} in ${batchesText(stage.batches.length)}` : 'no batch'}
          {stage.pass === 'cleanup' && ', even after a failure'}
          {stage.approval && (stage.approval.confirmation ? ', after a confirmation' : ', after an approval')}
          {!builtIn && limits && ', ' + limits}
        </span>
      </h3>
      {stage.health?.holds === false && !begun && <p class="warning"><Message of={causedBy('The health check of this stage would fail now', stage.health.error)} /></p>}
      {!builtIn && steps}
      {stage.at_run_time?.includes('order_by') && !later && <p class="soft">The order of its nodes is known only at run time.</p>}
      {stage.batches.length > 0 && <Batches batches={stage.batches} />}
      {builtIn && (
        <details>
          <summary class="soft">Steps</summary>
          {steps}
          <p class="soft">{limits}</p>
        </details>
      )}
    </div>
  )
}

/** actionName strips the agent's standard namespaces from the name of an action. */
const actionName = (action: string): string => action.replace(/^(external\.)?agent\.replicante\.io\//, '')

/** waitText says what a step waits for, if that is a keyword such as "restart". For an expression, it gives only the timeout. */
export const waitText = (waitFor: string, timeout: string): string => 'waits for ' + (/^[a-z_ ]+$/.test(waitFor) ? waitFor : 'up to ' + timeout)

function argsText(args: unknown): string {
  return Object.entries(args ?? {}).map(([name, value]) => `${name}=${typeof value === 'string' && /^\S+$/.test(value) ? value : JSON.stringify(value)}`).join(' ')
}

/** Step shows a step's action and arguments. If some nodes skip the step, it says which nodes run it. */
function Step({step, batches}: {step: PlanStep; batches: Batch[]}): JSX.Element {
  const nodes = batches.flatMap((batch) => batch.nodes)
  const parts = nodes.flatMap(({node, steps}) => steps.filter((one) => one.step === step.name).map((one) => ({node, ...one})))
  const taken = parts.filter((part) => !part.skipped)
  const args = taken.map((part) => argsText(part.args))
  const differ = args.some((text) => text !== args[0])
  const complete = nodes.every(({steps}) => steps.length > 0)
  const only = taken.length === 0 ? 'currently skipped on all nodes' : taken.length <= 3 ? 'currently only on ' + taken.map(({node}) => node).join(', ') : `currently on ${count(taken.length, 'node')}`
  const notes = [
    complete && taken.length < parts.length ? only : step.when && 'may be skipped',
    step.wait_for && `${step.action ? 'then ' : ''}${waitText(step.wait_for, step.timeout)}`,
    step.sleep && `sleeps for ${step.sleep}`,
    step.always && 'also after a failure',
    step.lost_after && `its agent may be silent for ${step.lost_after}`,
  ]
  return (
    <li>
      <span>{step.name}</span>
      <div>
        {step.action && <code title={step.action}>{[actionName(step.action), !differ && args[0]].filter(Boolean).join(' ')}</code>} <span class="soft" title={[step.when, step.wait_for].filter(Boolean).join('\n') || undefined}>{notes.filter(Boolean).join('; ')}</span>
        {differ && (
          <details>
            <summary>
              <code>{args[0]}</code> <span class="soft">on {taken[0]!.node}; other nodes get other arguments</span>
            </summary>
            {taken.slice(0, shownArgs).map(({node}, i) => (
              <div key={node}>
                {node}: <code>{args[i]}</code>
              </div>
            ))}
            {taken.length > shownArgs && <div class="soft">and so on</div>}
          </details>
        )}
      </div>
    </li>
  )
}

const isPrimary = (node: Batch['nodes'][number]): boolean => node.role === 'PRIMARY'

function neighbourText(other: NonNullable<Batch['nodes'][number]['also_stops']>[number]): string {
  return neighbourName(other) + (other.stays ? ' (cannot hand over, so the machine is skipped)' : other.role !== 'PRIMARY' ? '' : other.in_place ? ' (without a hand-over)' : ' (hands over first)')
}

/** Batches lists the batches in the order in which they open. It always shows the last batch, which usually contains the primary. */
function Batches({batches}: {batches: Batch[]}): JSX.Element {
  const [most, setMost] = useState(firstBatches)
  const hidden = batches.length - most - 1
  const item = (batch: Batch): JSX.Element => <BatchItem key={`${batch.group}/${batch.batch}`} batch={batch} />
  return (
    <ol class="planned-batches" aria-label="Batches">
      {(hidden > 0 ? batches.slice(0, most) : batches).map(item)}
      {hidden > 0 && (
        <li class="more">
          <button type="button" class="plain" onClick={() => setMost(most + more)}>
            and {batchesText(hidden).replace(' ', ' more ')}
          </button>
        </li>
      )}
      {hidden > 0 && item(batches.at(-1)!)}
    </ol>
  )
}

/** BatchItem lists the first nodes of a batch. In a large batch, it lists the primaries first. */
function BatchItem({batch}: {batch: Batch}): JSX.Element {
  const [most, setMost] = useState(firstNodes)
  const nodes = batch.nodes.length > firstNodes ? batch.nodes.toSorted((a, b) => Number(isPrimary(b)) - Number(isPrimary(a))) : batch.nodes
  return (
    <li>
      <span class="batch" title={`batch ${batch.batch}, ${count(nodes.length, 'node')}`}>
        {batch.group && batch.group + ' '}
        {batch.batch}
      </span>
      {nodes.slice(0, most).map((node) => (
        <span key={node.node} title={node.steps.map((step) => `${step.step} ${step.skipped ? 'is skipped' : argsText(step.args)}`).join('\n')}>
          {node.node} {isPrimary(node) && <span class="primary">primary</span>}
          {node.also_stops && <span class="soft"> on {node.machine}, which also stops {node.also_stops.map(neighbourText).join(', ')}</span>}
        </span>
      ))}
      {nodes.length > most && (
        <button type="button" class="plain" onClick={() => setMost(most + more)}>
          and {(nodes.length - most).toLocaleString('en')} more
        </button>
      )}
    </li>
  )
}
