import type {JSX} from 'preact'
import {pathWith} from '../api/client'
import type {Hold, NodeRun} from '../api/types'
import {holdState} from '../clusters/statuses'
import {placeAt} from '../data/history'
import {usePages} from '../data/pages'
import {count, holdPlaybook} from '../data/runs'
import {CommandLine} from '../ui/command_line'
import {Message} from '../ui/message'
import {Problems} from '../ui/problems'
import {State, wordsOf} from '../ui/state'
import {durationOf, roughly} from './figures'
import {When} from './when'

function stateOf({run_id, playbook, state}: NodeRun, hold: Hold | undefined): string {
  if (hold?.run_id === run_id) return holdState(hold)
  return playbook === holdPlaybook && state === 'DONE' ? 'RELEASED' : state
}

/** NodeHistory lists what was done to a node, and by which runs. */
export function NodeHistory({cluster, node, hold}: {cluster: string; node: string; hold: Hold | undefined}): JSX.Element {
  const path = `/clusters/${encodeURIComponent(cluster)}/nodes/${encodeURIComponent(node)}/runs`
  const pages = usePages<NodeRun>(path, {limit: 5}, (one) => placeAt(one.created_ts, one.run_id), 10_000)
  return (
    <section class="node-history">
      <h3>What was done to it</h3>
      <Problems of={[pages.newest]} />
      {pages.newer && (
        <button type="button" onClick={pages.newer}>
          Newer runs
        </button>
      )}
      {pages.rows?.length === 0 && <p class="empty">{pages.older ? 'None of the newest runs has acted on this node.' : 'No stored run has acted on this node.'}</p>}
      {pages.rows && pages.rows.length > 0 && (
        <ol>
          {pages.rows.map((one) => (
            <li key={one.run_id}>
              <State of={stateOf(one, hold)} />
              <a href={pathWith('/runs/' + one.run_id, {node})} title={one.playbook}>
                {one.playbook === holdPlaybook ? 'hold' : one.playbook}
              </a>
              <When ts={one.start_ts ?? one.created_ts} />
              <p>{stepsOf(one)}</p>
              {one.error?.message && <p class="problem"><Message of={one.error} /></p>}
              <p class="soft">{[one.requested_by && 'by ' + one.requested_by, one.reason].filter(Boolean).join(': ')}</p>
            </li>
          ))}
        </ol>
      )}
      {pages.older && (
        <button type="button" onClick={() => void pages.older!()}>
          Older runs
        </button>
      )}
      {pages.problem && <p class="problem">{pages.problem}</p>}
      <CommandLine args={['node', 'history', node, '--cluster', cluster]} />
    </section>
  )
}

/** stepsOf names the steps that ran: drain, restart (failed, 3 attempts) in 2 min. */
function stepsOf(run: NodeRun): string {
  const steps = run.steps.map(({step, rollback, state, attempts}) => {
    const notes = [rollback && 'rollback', state !== 'DONE' && wordsOf(state === 'SAVED' ? 'RUNNING' : state), attempts > 1 && count(attempts, 'attempt')].filter(Boolean)
    return notes.length > 0 ? `${step} (${notes.join(', ')})` : step
  })
  if (run.steps_total > steps.length) steps.unshift(count(run.steps_total - steps.length, 'earlier step'))
  const took = durationOf(run)
  return (steps.join(', ') || 'no step ran') + (took === undefined ? '' : ' · ' + roughly(took))
}
