import {toChildArray, type ComponentChildren, type JSX} from 'preact'
import type {Plan, PlanStep} from '../api/types'
import {Rules} from '../clusters/rules'
import {count} from '../data/runs'
import {Time} from '../ui/time'
import {forecastChanges, ForecastView} from './settings'
import {PlannedStage, waitText} from './stage'
import {Verdict} from './verdict'

/** touched counts the nodes that a plan acts on. */
export function touched(plan: Plan): number {
  return new Set(plan.stages.flatMap((stage) => stage.batches.flatMap((batch) => batch.nodes.map((node) => node.node)))).size
}

/** isRefused reports whether the rule bad_start would refuse the run. */
export const isRefused = (plan: Plan): boolean => plan.error?.code === 'bad_start'

/** PlanView shows the plan of a run. The children prop holds the buttons, such as Start. */
export function PlanView({plan, children}: {plan: Plan; children: ComponentChildren}): JSX.Element {
  const rules = plan.cluster_rules
  return (
    <section class="plan">
      <Verdict plan={plan}>{children}</Verdict>
      <Changes plan={plan} />
      <Part title="The order">
        {Object.entries(plan.maintenance ?? {}).map(([name, {steps, pick}]) => (
          <p key={name} class="soft">
            {name === 'enter' ? 'Before it starts work, the run enters maintenance' : 'Whenever it stops work, the run exits maintenance'} on {pick ? count(pick, 'node') : 'each node'}: {stepsText(steps)}
          </p>
        ))}
        <ol class="stages">
          {plan.stages.map((stage) => (
            <li key={stage.pass + stage.name}>
              <PlannedStage plan={plan} stage={stage} />
            </li>
          ))}
        </ol>
      </Part>
      <Effects plan={plan} />
      {rules && (
        <Part title="Rules of the cluster">
          <p class="soft">They apply in addition to those of the playbook, in stages with a health check.</p>
          <Rules of={{...rules, windows: rules.windows?.windows}} />
        </Part>
      )}
      <p class="soft">
        The plan uses the state of the nodes at <Time ts={plan.observed_ts} />, and assumes that every step succeeds.
      </p>
    </section>
  )
}

/** Part is one heading of a review, with its findings. It is left out if it has none. */
function Part({title, children}: {title: string; children: ComponentChildren}): JSX.Element | null {
  if (toChildArray(children).length === 0) return null
  return (
    <section class="review">
      <h3>{title}</h3>
      <div>{children}</div>
    </section>
  )
}

const paragraphs = (sentences: string[] = []): JSX.Element[] => sentences.map((sentence) => <p key={sentence}>{sentence}</p>)

/** Changes shows which settings the run would change, and what the plan could not check. */
export function Changes({plan}: {plan: Plan}): JSX.Element {
  const {forecast, summary} = plan
  return (
    <>
      <Part title="What changes">{forecast && (summary ? forecastChanges(forecast, isRefused(plan)) : <ForecastView of={forecast} refused={isRefused(plan)} />)}</Part>
      <Part title="Not checked">{paragraphs(summary?.not_checked)}</Part>
    </>
  )
}

/** Effects says what clients will notice, and who is left out. */
export function Effects({plan}: {plan: Plan}): JSX.Element {
  return (
    <>
      <Part title="What clients will notice">{paragraphs(plan.clients)}</Part>
      <Part title="What is left out">{paragraphs(plan.summary!.left_out)}</Part>
    </>
  )
}

function stepsText(steps: PlanStep[]): string {
  return steps
    .map(({name, action, wait_for, sleep, timeout, always, lost_after}) => {
      const work = [action, sleep && `sleeps for ${sleep}`, wait_for && waitText(wait_for, timeout)].filter(Boolean).join(', then ')
      return `${name}${always ? ' (always)' : ''}: ${work}${lost_after ? `; its agent may be silent for ${lost_after}` : ''}`
    })
    .join(' → ')
}
