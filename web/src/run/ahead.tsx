import type {JSX} from 'preact'
import type {Changes, Plan, Run} from '../api/types'
import {PlannedClusters} from '../campaigns/plan'
import {isOutage, problemsOf} from '../clusters/condition'
import {needsApproval, openStage, outagesOf} from '../data/runs'
import {Changes as ChangedSettings, Effects} from '../start/plan'
import {PlannedStage} from '../start/stage'
import {Reasons} from '../start/verdict'
import {causedBy, Message} from '../ui/message'
import {Sign} from '../ui/state'
import {Time} from '../ui/time'
import {keyOf} from './figures'
import type {Ahead} from './plan'

/** WhatWillHappen is the plan for the rest of a run. */
export function WhatWillHappen({run, ahead: {plan, problem, request}}: {run: Run; ahead: Ahead}): JSX.Element | null {
  if (plan ? isEmpty(plan) : !problem && !request) return null
  return (
    <section class="run-ahead card">
      <h2>
        What will happen{' '}
        {plan && (
          <span class="soft">
            if nothing fails, and everything stays as it was at <Time ts={plan.observed_ts} />
          </span>
        )}
      </h2>
      {request && (
        <p>
          <button type="button" onClick={request}>
            Show the plan
          </button>
        </p>
      )}
      {problem && !plan && <p class="soft"><Message of={causedBy('The plan cannot be made now', problem)} /></p>}
      {plan && needsApproval(run) && Boolean(plan.changes?.total) && <ChangeList changes={plan.changes!} />}
      {plan && <RestOfRun run={run} plan={plan} />}
    </section>
  )
}

const isEmpty = (plan: Plan): boolean => plan.stages.length + (plan.campaign?.stages.length ?? 0) === 0

/** RestOfRun shows the remaining stages of a run, and warnings about anything that may delay them. */
export function RestOfRun({run, plan}: {run: Run; plan: Plan}): JSX.Element {
  const open = openStage(run)
  const inBanner = problemsOf(plan.condition).filter((one) => isOutage(one) && outagesOf(run).some(({shard}) => shard === one.shard))
  return (
    <>
      <Reasons plan={plan} known={needsApproval(run) ? [] : [...(plan.warnings ?? []), ...inBanner, ...outagesOf(run)]} />
      <ChangedSettings plan={plan} />
      {plan.stages.map((stage) => (
        <PlannedStage key={keyOf(stage)} plan={plan} stage={stage} begun={open && keyOf(open) === keyOf(stage)} />
      ))}
      {plan.campaign?.stages.map((stage) => (
        <div key={stage.name} class="planned">
          <PlannedClusters stage={stage} />
        </div>
      ))}
      <Effects plan={needsApproval(run) ? plan : {...plan, clients: []}} />
      {isEmpty(plan) && <p class="empty">No further batch will open.</p>}
    </>
  )
}

const shownChanges = 8

/** ChangeList lists what has changed since the run was requested. */
export function ChangeList({changes: {items, total}}: {changes: Changes}): JSX.Element {
  const list = (from: number, to?: number): JSX.Element => (
    <ul>
      {items.slice(from, to).map(({kind, node, now, message}) => (
        <li key={kind + node}>
          <Sign state={kind === 'status' ? now! : kind === 'joined' ? 'ADDED' : 'PENDING_APPROVE'} /> <span>{message}</span>
        </li>
      ))}
    </ul>
  )
  return (
    <div class="warning run-changes">
      <h3>Changed since the request</h3>
      {list(0, shownChanges)}
      {total > shownChanges && (
        <details>
          <summary>and {(total - shownChanges).toLocaleString('en')} more</summary>
          {list(shownChanges)}
          {total > items.length && <p>Only the first {items.length} are listed.</p>}
        </details>
      )}
    </div>
  )
}
