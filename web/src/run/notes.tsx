import type {JSX} from 'preact'
import type {Run} from '../api/types'
import {pathOf} from '../clusters/links'
import {useMay} from '../data/rights'
import {needsApproval, needsConfirmation} from '../data/runs'
import {isOwn} from '../data/status'
import {Ago} from '../ui/time'
import {Maintenance} from './maintenance'

/** Notes add to the sentence about a run: what holds it, what has started it, and its maintenance. */
export function Notes({run}: {run: Run}): JSX.Element {
  return (
    <>
      {(run.waiting ?? run.error)?.data?.cluster_rule === true && (
        <p class="soft">
          This is due to a <a href={pathOf(run.cluster)}>rule of the cluster</a>, not of the playbook.
        </p>
      )}
      {run.parent && (
        <p class="soft">
          Started by stage {run.parent.stage} of the campaign <a href={`/runs/${run.parent.run_id}?node=${encodeURIComponent(run.cluster)}`}>{run.parent.campaign}</a>.
        </p>
      )}
      {run.warnings
        ?.filter(({code}) => code === 'ran_differently')
        .map(({message}) => (
          <p key={message} class="warning">
            {message}
          </p>
        ))}
      <Hint run={run} />
      <Maintenance run={run} />
    </>
  )
}

/** Hint is what the reader has to know to go on: who paused the run, or who has to approve it. */
function Hint({run}: {run: Run}): JSX.Element | null {
  const may = useMay({permission: 'approve', cluster: run.cluster, playbook: run.playbook.name})
  const last = run.last_command
  if (run.state.startsWith('PAUS') && last?.verb === 'pause')
    return (
      <p class="soft">
        Paused by {last.actor}, <Ago ts={last.ts} />
        {last.reason && `: ${last.reason}`}
      </p>
    )
  if (!needsApproval(run) || needsConfirmation(run) || (may !== false && !isOwn(run))) return null
  return (
    <p class="warning">
      {isOwn(run) ? 'You requested this run, so somebody else has to approve it' : 'Somebody else has to approve it'}. That person needs the{' '}
      <a href="/access">role</a> approver or admin.
    </p>
  )
}
