import type {ComponentChildren, JSX} from 'preact'
import type {Plan, PlanStep} from '../api/types'
import {Rules} from '../clusters/rules'
import {capital, count} from '../data/runs'
import {causedBy, Message} from '../ui/message'
import {LinkedText} from '../ui/linked_text'
import {Time} from '../ui/time'
import {ForecastView} from './settings'
import {batchesText, PlannedStage, waitText} from './stage'

/** namesOf lists the first few names, and counts the rest. */
function namesOf(names: string[]): string {
  const shown = 5
  return names.slice(0, shown).join(', ') + (names.length > shown ? ` and ${names.length - shown} more` : '')
}

/** touched counts the nodes that a plan acts on. */
export function touched(plan: Plan): number {
  return new Set(plan.stages.flatMap((stage) => stage.batches.flatMap((batch) => batch.nodes.map((node) => node.node)))).size
}

/** isRefused reports whether the rule bad_start would refuse the run. */
export const isRefused = (plan: Plan): boolean => plan.error?.code === 'bad_start'

/** PlanView shows the plan of a run. The children prop holds the buttons, such as Start. */
export function PlanView({plan, children}: {plan: Plan; children: ComponentChildren}): JSX.Element {
  const rules = plan.cluster_rules
  const batches = plan.stages.reduce((sum, stage) => sum + stage.batches.length, 0)
  return (
    <section class="plan">
      <div class="title">
        <h2>
          Plan: {count(touched(plan), 'node')} in {batchesText(batches)}
        </h2>
        {children}
      </div>
      <p class="soft">
        The plan uses the state of the nodes at <Time ts={plan.observed_ts} />, and assumes that every step succeeds.
        {plan.left_out?.length && !plan.conclusion ? ` ${count(plan.left_out.length, 'node')} left out by you.` : ''}
        {plan.untouched?.length && !plan.conclusion ? ` No stage targets ${count(plan.untouched.length, 'node')}.` : ''}
      </p>
      <PlanWarnings plan={plan} />
      {rules && (
        <section>
          <h3>
            Rules of the cluster <span class="soft">in addition to those of the playbook, in stages with a health check</span>
          </h3>
          <Rules of={{...rules, windows: rules.windows?.windows}} />
        </section>
      )}
      {Object.entries(plan.maintenance ?? {}).map(([name, {steps, pick}]) => (
        <p key={name} class="soft">
          {name === 'enter' ? 'Before it starts work, the run enters maintenance' : 'Whenever it stops work, the run exits maintenance'} on {pick ? count(pick, 'node') : 'each node'}: {stepsText(steps)}
        </p>
      ))}
      <ol class="stages">
        {plan.stages.map((stage) => (
          <li key={stage.pass + stage.name}>
            <PlannedStage stage={stage} />
          </li>
        ))}
      </ol>
    </section>
  )
}

/** PlanWarnings lists anything that may delay a run, or surprise the person who starts or approves it. */
export function PlanWarnings({plan}: {plan: Plan}): JSX.Element {
  const rules = plan.cluster_rules
  const warnings = [
    plan.freeze && `The cluster is frozen by ${plan.freeze.name}${plan.freeze.reason ? ': ' + plan.freeze.reason : ''}.`,
    plan.windows?.opens_ts && 'No window of the playbook is open now. The run waits for the next window.',
    rules?.windows?.opens_ts && 'No window of the cluster is open now. The run waits for the next window.',
    rules?.guard?.holds === false && <Message of={causedBy('The guard of the cluster is not true now', rules.guard.error)} />,
    plan.error && <Message label={isRefused(plan) ? 'Refused: ' : ''} of={plan.error} />,
    ...(plan.warnings ?? []).map((one) => <Message of={one} />),
    ...(plan.other_work ?? []).map((one) => <Message of={one} />),
    ...(plan.disabled ?? []).map((one) => `${one.node_id} is disabled${one.disabled_by ? ' by ' + one.disabled_by : ''}${one.reason ? ': ' + one.reason : ''}. The run leaves it out.`),
    plan.no_probe?.length && `The health of ${namesOf(plan.no_probe)} is not known: there is no probe.`,
    ...(plan.undecided ?? []).map((one) => <Message label={`Node ${one.node}${one.stage ? ` in stage ${one.stage}` : ''}: `} of={one.error} />),
  ].filter(Boolean)
  return (
    <>
      {plan.behind && (
        <p class="warning">
          <LinkedText text={`The run ${plan.behind} on this cluster has to end first.`} />
        </p>
      )}
      {warnings.slice(0, 20).map((warning, i) => (
        <p key={i} class="warning">
          {warning}
        </p>
      ))}
      {warnings.length > 20 && <p class="warning">and {warnings.length - 20} more</p>}
      {plan.conclusion?.message && (
        <p class="soft">
          {capital(plan.conclusion.message)}. {plan.conclusion.notes?.join(' ')}
        </p>
      )}
      {plan.forecast && <ForecastView of={plan.forecast} refused={isRefused(plan)} />}
    </>
  )
}

function stepsText(steps: PlanStep[]): string {
  return steps
    .map(({name, action, wait_for, sleep, always, lost_after}) => {
      const work = [action, sleep && `sleeps for ${sleep}`, wait_for && `waits for ${waitText(wait_for)}`].filter(Boolean).join(', then ')
      return `${name}${always ? ' (always)' : ''}: ${work}${lost_after ? `; its agent may be silent for ${lost_after}` : ''}`
    })
    .join(' → ')
}
