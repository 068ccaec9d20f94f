import type {ComponentChildren, JSX} from 'preact'
import type {Explained} from '../api/problem'
import type {Explanation, Plan} from '../api/types'
import {problemsOf} from '../clusters/condition'
import {Message} from '../ui/message'
import {Sign} from '../ui/state'

const looks: Record<string, string> = {ready: 'DONE', would_wait: 'STALLED', refused: 'ERROR', would_fail: 'ERROR'}

/** Verdict begins a plan. The buttons in children follow the reasons, so that a repair comes before an override. */
export function Verdict({plan, children}: {plan: Plan; children: ComponentChildren}): JSX.Element {
  const {verdict = '', headline, warnings} = plan.summary!
  return (
    <>
      <h2 class="verdict">
        <Sign state={verdict === 'ready' && warnings ? 'WARNING' : (looks[verdict] ?? 'UNKNOWN')} /> {headline}
      </h2>
      <Reasons plan={plan} />
      {children && <div class="commands">{children}</div>}
    </>
  )
}

const isAmong = ({headline}: Explanation, all: Explained[]): boolean => all.some(({explanation}) => explanation?.headline === headline)

const shownReasons = 20

/** Reasons shows the reasons for a plan's verdict, and then its warnings. `known` has what the screen need not repeat. */
export function Reasons({plan, known = []}: {plan: Plan; known?: Explained[]}): JSX.Element {
  const {verdict = '', reasons = [], warnings = []} = plan.summary!
  const errors = problemsOf(plan.condition).filter(({severity}) => severity === 'error')
  const boxes = [...reasons, ...warnings].flatMap((explanation, i) => isAmong(explanation, known) ? [] : (
    <p key={i} class={(i < reasons.length ? looks[verdict] === 'ERROR' : isAmong(explanation, errors)) ? 'warning grave' : 'warning'}>
      <Message of={{explanation}} />
    </p>
  ))
  return (
    <>
      {boxes.slice(0, shownReasons)}
      {boxes.length > shownReasons && (
        <details>
          <summary>and {boxes.length - shownReasons} more</summary>
          {boxes.slice(shownReasons)}
        </details>
      )}
    </>
  )
}
