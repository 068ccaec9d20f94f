import type {JSX} from 'preact'
import {useState} from 'preact/hooks'
import {read, write} from '../api/client'
import type {Action, List, Offer, Run, RunNode} from '../api/types'
import type {Live} from '../data/live'
import {useLoaded} from '../data/load'
import {isFinal} from '../data/runs'
import {CommandLine} from '../ui/command_line'
import {Confirm} from '../ui/confirm'
import {Panel} from '../ui/panel'
import {Problems} from '../ui/problems'
import {State} from '../ui/state'
import {Lasting, Time} from '../ui/time'

/** NodePanel is all that is known of one node in the run, beside the run. */
export function NodePanel({live, run, node, close}: {live: Live; run: Run; node: string; close: () => void}): JSX.Element {
  const path = `/runs/${run.id}/nodes/${encodeURIComponent(node)}`
  const record = useLoaded(path + isFinal(run), () => read<RunNode>(path), isFinal(run) ? 0 : 2000)
  const offers = useLoaded(path + run.state + record.value.value?.state, () => read<List<Offer>>(`/runs/${run.id}/commands`, {node}), 0)
  const [chosen, setChosen] = useState<Offer>()
  const n = record.value.value
  const stage = n?.stages?.findLast((stage) => stage.batch > 0)
  return (
    <Panel kind="Node" name={node} close={close}>
      <Problems of={[record]} />
      {n && (
        <>
          <p>
            <State of={n.state} /> {stage && `in stage ${stage.name}, batch ${stage.batch}${stage.group ? ' of ' + stage.group : ''}`}
          </p>
          {(n.error?.message ?? stage?.waiting?.message) && <p class={n.error ? 'problem' : undefined}>{n.error?.message ?? stage?.waiting?.message}</p>}
          <div class="commands">
            {offers.value.value?.items.map((offer) => (
              <button key={offer.verb} type="button" class={offer.state ? undefined : 'main'} onClick={() => setChosen(offer)}>
                {offer.state ? 'Accept as done…' : offer.verb === 'resolve' ? 'Decide how it ended…' : 'Retry this node…'}
              </button>
            ))}
          </div>
          <h3>Attempts</h3>
          {(n.actions ?? []).length === 0 && <p class="empty">No action was sent to it.</p>}
          {(n.actions ?? []).toReversed().map((action, i) => (
            <Attempt key={action.id} action={action} open={i === 0} />
          ))}
          <CommandLine args={['run', 'logs', run.id, node]} />
          <h3>History</h3>
          <ol class="history">
            {(n.history ?? []).toReversed().map((change, i) => (
              <li key={i}>
                <Time ts={change.ts} /> <State of={change.state} /> {change.reason}
              </li>
            ))}
          </ol>
        </>
      )}
      {chosen?.verb === 'resolve' && <Resolve run={run} live={live} node={node} offer={chosen} again={record.again} close={() => setChosen(undefined)} />}
      {chosen?.verb === 'retry' && (
        <Confirm
          title={`Retry ${node}?`}
          facts={[['cluster', <b>{run.cluster}</b>], ['node', node]]}
          consequence={chosen.consequence}
          action="Retry"
          line={(reason) => ['run', 'retry', run.id, '--node', node, ...(reason ? ['--reason', reason] : [])]}
          send={async ({reason, key, waits}) => {
            try {
              await write('POST', `/runs/${run.id}/retry`, {nodes: [node], reason: reason || undefined}, key, waits)
            } finally {
              void live.look()
              record.again()
            }
          }}
          close={() => setChosen(undefined)}
        />
      )}
    </Panel>
  )
}

function Attempt({action, open}: {action: Action; open: boolean}): JSX.Element {
  const args = Object.keys((action.args as object) ?? {}).length ? JSON.stringify(action.args) : ''
  return (
    <details open={open} class="attempt">
      <summary>
        <State of={action.state} /> {action.stage} / {action.step}, attempt {action.attempt}{' '}
        <span class="soft">
          <Lasting from={action.start_ts} to={action.finish_ts} />
        </span>
      </summary>
      <dl class="facts">
        <div>
          <dt>action</dt>
          <dd>{action.kind}</dd>
        </div>
        {args && (
          <div>
            <dt>args</dt>
            <dd>
              <code>{args}</code>
            </dd>
          </div>
        )}
        <div>
          <dt>started</dt>
          <dd>
            <Time ts={action.start_ts} />
          </dd>
        </div>
        {action.exit_code !== undefined && (
          <div>
            <dt>exit code</dt>
            <dd>{action.exit_code}</dd>
          </div>
        )}
        {action.error && (
          <div>
            <dt>error</dt>
            <dd>{action.error.message}</dd>
          </div>
        )}
      </dl>
      <Output name="standard error" text={action.stderr_tail} />
      <Output name="standard output" text={action.stdout_tail} />
      <Output name="payload" text={action.payload === undefined ? undefined : JSON.stringify(action.payload, null, 2)} />
    </details>
  )
}

/** Output is what a command printed, as text: nothing in it has an effect here. */
function Output({name, text}: {name: string; text: string | undefined}): JSX.Element | null {
  if (!text) return null
  return (
    <figure>
      <figcaption>{name}</figcaption>
      <pre tabIndex={0}>{text}</pre>
    </figure>
  )
}

interface ResolveProps {
  run: Run
  live: Live
  node: string
  offer: Offer
  again: () => void
  close: () => void
}

/** Resolve asks how the node ended, after somebody has looked at it. */
function Resolve({run, live, node, offer, again, close}: ResolveProps): JSX.Element {
  const [state, setState] = useState(offer.state ?? '')
  return (
    <Confirm
      title={offer.state ? `Is ${node} well?` : `How did ${node} end?`}
      facts={[['cluster', <b>{run.cluster}</b>], ['node', node]]}
      consequence={offer.consequence}
      action={offer.state ? 'Accept' : 'Decide'}
      reason="required"
      line={(reason) => ['run', 'resolve', run.id, node, state || 'DONE|FAILED', '--reason', reason || 'WHY']}
      send={async ({reason, key, waits}) => {
        try {
          await write('POST', `/runs/${run.id}/nodes/${encodeURIComponent(node)}/resolve`, {state, reason}, key, waits)
        } finally {
          void live.look()
          again()
        }
      }}
      close={close}
    >
      <fieldset>
        <legend>Look at the node, then choose</legend>
        {(offer.state ? [offer.state] : ['DONE', 'FAILED']).map((one) => (
          <label key={one} class="check">
            <input type="radio" name="state" required value={one} checked={state === one} onChange={() => setState(one)} />
            <State of={one} />
          </label>
        ))}
      </fieldset>
    </Confirm>
  )
}
