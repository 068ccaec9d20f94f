import type {JSX} from 'preact'
import {Missing} from '../access/missing'
import {pathWith} from '../api/client'
import type {Run} from '../api/types'
import {pathOf} from '../clusters/links'
import {isFinal, needsApproval, needsConfirmation} from '../data/runs'
import {isOwn} from '../data/status'
import {Ago} from '../ui/time'
import {Message} from '../ui/message'
import {Maintenance} from './maintenance'
import {Writes} from './writes'

/** Notes shows details below a run's message, such as its warnings, its parent campaign and its maintenance. */
export function Notes({run}: {run: Run}): JSX.Element {
  return (
    <>
      {(run.waiting ?? run.error)?.data?.cluster_rule === true && (
        <p class="soft">
          <a href={pathOf(run.cluster)}>See the rules of {run.cluster}</a>
        </p>
      )}
      {run.activity === 'WAITING' && run.waiting && <Waits wait={run.waiting} />}
      {run.hold && !isFinal(run) && (
        <p class="soft">
          <a href={pathWith(pathOf(run.cluster), {node: run.hold.node})}>See node {run.hold.node}</a>
        </p>
      )}
      {run.parent && (
        <p class="soft">
          Started by {run.parent.campaign !== run.playbook.name && `stage ${run.parent.stage} of `}the campaign <a href={`/runs/${run.parent.run_id}?node=${encodeURIComponent(run.cluster)}`}>{run.parent.campaign}</a>.
        </p>
      )}
      {run.successors?.map(({run_id, revision, nodes}) => (
        <p class="soft">
          <a href={'/runs/' + run_id}>A run of revision {revision}</a> has taken over {nodes.length === 1 ? nodes[0] : `${nodes.length} nodes`}. This page shows how the earlier run ended.
        </p>
      ))}
      {run.warnings
        ?.filter(({code}) => code === 'ran_differently' || code === 'action_warns' || code === 'node_moved' || (code === 'rules_changed' && code !== run.error?.code))
        .map((warning) => (
          <p key={warning.message} class={run.activity === 'WAITING' ? 'soft' : 'warning'}>
            <Message of={warning} />
          </p>
        ))}
      {run.conclusion?.notes && <p class="soft">{run.conclusion.notes.join(' ')}</p>}
      <Writes run={run} />
      <Hint run={run} />
      {run.state !== 'DONE' && run.activity !== 'NEEDS_APPROVAL' && <Missing to={isFinal(run) ? 'retry it' : 'pause, resume or cancel it'} permission="control" cluster={run.cluster} playbook={run.playbook.name} />}
      <Maintenance run={run} />
    </>
  )
}

/** Waits says how long a run has waited. If the wait has no advice of its own, it adds that the run will continue. */
function Waits({wait}: {wait: Run['waiting']}): JSX.Element {
  return (
    <p class="soft">
      The wait began <Ago ts={wait?.since} />.{!wait?.explanation?.advice && ' The run continues by itself once the cause is gone.'}
    </p>
  )
}

/** Hint says who paused the run, or who has to approve it. */
function Hint({run}: {run: Run}): JSX.Element | null {
  const last = run.last_command
  if (run.state.startsWith('PAUS') && last?.verb === 'pause')
    return (
      <p class="soft">
        Paused by {last.actor}, <Ago ts={last.ts} />
        {last.reason && `: ${last.reason}`}
      </p>
    )
  if (!needsApproval(run) || needsConfirmation(run)) return null
  if (!isOwn(run)) return <Missing to="approve it" permission="approve" cluster={run.cluster} playbook={run.playbook.name} />
  return (
    <p class="warning">
      You requested this run, so somebody else has to approve it. That person needs the <a href="/access">role</a> approver or admin.
    </p>
  )
}
