import {toChildArray, type ComponentChildren, type JSX} from 'preact'
import type {Fault, Plan, PlanStep} from '../api/types'
import {problemsOf} from '../clusters/condition'
import {Findings} from '../clusters/findings'
import {Rules} from '../clusters/rules'
import {capital, count, namesOf} from '../data/runs'
import {causedBy, Message} from '../ui/message'
import {LinkedText} from '../ui/linked_text'
import {Time} from '../ui/time'
import {ForecastView} from './settings'
import {batchesText, PlannedStage, waitText} from './stage'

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
      <Review plan={plan} />
      <Part title="Which nodes go together">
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
      </Part>
      {rules && (
        <Part title="Rules of the cluster">
          <p class="soft">They apply in addition to those of the playbook, in stages with a health check.</p>
          <Rules of={{...rules, windows: rules.windows?.windows}} />
        </Part>
      )}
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

const maxWarnings = 20

/** boxed puts each finding into a box. It skips the empty ones. */
function boxed(findings: ComponentChildren[], tone = ''): JSX.Element[] {
  const all = findings.filter(Boolean)
  const shown = all.length > maxWarnings ? [...all.slice(0, maxWarnings), `and ${all.length - maxWarnings} more`] : all
  return shown.map((finding, i) => <p key={i} class={'warning ' + tone}>{finding}</p>)
}

const messages = (all: Fault[] = []): JSX.Element[] => all.map((one) => <Message of={one} />)

/** Review is for the person who starts or approves a run: what is refused, what changes, what clients notice, and what may delay the run. */
export function Review({plan}: {plan: Plan}): JSX.Element {
  const {cluster_rules: rules, warnings = [], conclusion, would_wait: wait} = plan
  const frozen = plan.freeze && `The cluster is frozen by ${plan.freeze.name}${plan.freeze.reason ? ': ' + plan.freeze.reason : ''}.`
  const isDowntime = ({code}: Fault): boolean => code === 'downtime'
  const problems = problemsOf(plan.condition)
  const isListed = [...warnings, ...(plan.other_work ?? [])].some(({code}) => code === wait?.data?.code)
  return (
    <>
      <Part title="What is refused">{boxed([isRefused(plan) && <Message of={plan.error} />, !plan.run_id && frozen], 'refused')}</Part>
      <Part title="What is wrong already">{problems.length > 0 && <Findings of={problems} />}</Part>
      <Part title="What changes">{plan.forecast && <ForecastView of={plan.forecast} refused={isRefused(plan)} />}</Part>
      <Part title="What clients will notice">
        {plan.clients?.map((sentence) => <p key={sentence}>{sentence}</p>)}
        {boxed(messages(warnings.filter(isDowntime)))}
      </Part>
      <Part title="What it would wait for">
        {boxed([
          plan.run_id && frozen,
          plan.behind && <LinkedText text={`The run ${plan.behind} on this cluster has to end first.`} />,
          plan.windows?.opens_ts && 'No window of the playbook is open now. The run waits for the next window.',
          rules?.windows?.opens_ts && 'No window of the cluster is open now. The run waits for the next window.',
          rules?.guard?.holds === false && <Message of={causedBy('The guard of the cluster is not true now', rules.guard.error)} />,
          wait?.for === 'node' && !isListed && <Message of={wait} />,
          ...(plan.holds ?? []).map((hold) => <Message of={hold} />),
          ...messages(plan.other_work),
          ...messages(plan.objections),
        ])}
      </Part>
      <Part title="Warnings">
        {boxed([
          plan.error && !isRefused(plan) && <Message of={plan.error} />,
          ...messages(warnings.filter((one) => !isDowntime(one))),
          plan.no_probe?.length && `The health of ${namesOf(plan.no_probe)} is not known: there is no probe.`,
          ...(plan.undecided ?? []).map((one) => <Message label={`Node ${one.node}${one.stage ? ` in stage ${one.stage}` : ''}: `} of={one.error} />),
        ])}
      </Part>
      <Part title="What is left out">
        {conclusion?.message ? <p>{capital(conclusion.message)}. {conclusion.notes?.join(' ')}</p> : null}
        {boxed((plan.disabled ?? []).map((one) => `${one.node_id} is disabled${one.disabled_by ? ' by ' + one.disabled_by : ''}${one.reason ? ': ' + one.reason : ''}. The run leaves it out.`))}
      </Part>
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
