import type {ComponentChildren, JSX} from 'preact'
import {useLayoutEffect, useState} from 'preact/hooks'
import {read} from '../api/client'
import type {Action, List, Offer, Resolve, Retry, Run, RunNode} from '../api/types'
import {Children} from '../campaigns/children'
import {Standing} from '../campaigns/table'
import {flagsOf, Variant} from '../campaigns/variant'
import {LabelLinks} from '../clusters/links'
import type {Live} from '../data/live'
import {useLast, useLoaded} from '../data/load'
import {neighbourName} from '../data/nodes'
import {capital, isFinal, unitOf} from '../data/runs'
import {AttemptOutput} from '../output/attempt'
import {showBatchOf} from '../output/batch'
import {go} from '../router'
import {StartReportView} from '../start/settings'
import {CommandLine} from '../ui/command_line'
import {Confirm} from '../ui/confirm'
import {Message} from '../ui/message'
import {Panel} from '../ui/panel'
import {Problems} from '../ui/problems'
import {State} from '../ui/state'
import {Lasting, Time} from '../ui/time'

/** NodePanel is the side panel with the details of one node of a run, or one cluster of a campaign. */
export function NodePanel({live, run, node, close}: {live: Live; run: Run; node: string; close: () => void}): JSX.Element {
  const path = `/runs/${run.id}/nodes/${encodeURIComponent(node)}`
  const record = useLoaded(path + isFinal(run), () => read<RunNode>(path), isFinal(run) ? 0 : 2000)
  const [chosen, setChosen] = useState<Offer>()
  // The offers are read again when a dialog opens, because the playbook may have been corrected meanwhile.
  const loaded = useLoaded(path + run.state + Boolean(chosen) + record.value.value?.state + record.value.value?.children?.at(-1)?.state, () => read<List<Offer>>(`/runs/${run.id}/commands`, {node}), 0)
  const offers = useLast(loaded.value.value)?.items ?? []
  const n = record.value.value
  const stage = n?.stages?.findLast((stage) => stage.batch > 0)
  const report = n?.actions?.findLast(({start_report, error}) => start_report && error?.code !== 'bad_start')?.start_report // bad_start means that nothing was restarted
  return (
    <Panel kind={capital(unitOf(run))} name={node} close={close}>
      <Problems of={[record]} />
      {n && (
        <>
          {run.campaign ? (
            <Standing run={run} cluster={node} />
          ) : (
            <p>
              <State of={n.state} /> {stage && `in stage ${stage.name}, batch ${stage.batch}${stage.group ? ' of ' + stage.group : ''}`}
            </p>
          )}
          {n.machine?.holds && (
            <p>
              Machine {n.machine.machine} also has{' '}
              {n.machine.holds.map((hold, i) => (
                <span key={hold.run_id}>
                  {i > 0 && ', '}
                  {hold.node ? <a href={'/runs/' + hold.run_id}>{neighbourName(hold)}</a> : neighbourName(hold)}
                  {hold.handed_over && ' (has handed its role over)'}
                </span>
              ))}
            </p>
          )}
          {n.labels && (
            <p>
              <LabelLinks of={n.labels} />
            </p>
          )}
          {!run.campaign && (n.error?.message ?? stage?.waiting?.message) && <p class={n.error ? 'problem' : undefined}><Message of={n.error ?? stage?.waiting} /></p>}
          <div class="commands">
            {offers.filter((offer) => !offer.latest).map((offer) => (
              <button key={offer.verb} type="button" class={offer.state ? undefined : 'main'} onClick={() => setChosen(offer)}>
                {offer.state ? 'Accept as done…' : offer.verb === 'resolve' ? 'Decide how it ended…' : `Retry this ${unitOf(run)}…`}
              </button>
            ))}
          </div>
          {report && <StartReportView of={report} />}
          {run.campaign ? <Children cluster={node} of={n.children} /> : <Attempts run={run} node={n} />}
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
      {chosen?.verb === 'retry' && <Retry run={run} live={live} node={node} offer={offers.find((offer) => offer.verb === 'retry') ?? chosen} latest={offers.find((offer) => offer.latest)} again={record.again} close={() => setChosen(undefined)} />}
    </Panel>
  )
}

function factsOf(run: Run, node: string): [string, ComponentChildren][] {
  return run.campaign ? [['campaign', run.playbook.name], ['cluster', <b>{node}</b>]] : [['cluster', <b>{run.cluster}</b>], ['node', node]]
}

function Attempts({run, node: {node, state, stages = [], actions = []}}: {run: Run; node: RunNode}): JSX.Element {
  return (
    <>
      <div class="title">
        <h3>Attempts</h3>
        {stages.some((stage) => stage.batch > 0) && (
          <button type="button" onClick={() => showBatchOf(node)}>
            Output of its batch
          </button>
        )}
      </div>
      {actions.length === 0 && <p class="empty">No action was sent to this node.</p>}
      {actions.toReversed().map((action, i) => (
        <Attempt key={action.id} run={run.id} node={node} action={action} latest={i === 0} />
      ))}
      <CommandLine args={['run', 'logs', run.id, node, state === 'RUNNING' ? '--follow' : '--full']} />
    </>
  )
}

/** Attempt shows one attempt of a step. The latest attempt starts expanded. Output is loaded only while an attempt is expanded. */
function Attempt({run, node, action, latest}: {run: string; node: string; action: Action; latest: boolean}): JSX.Element {
  const [open, setOpen] = useState(latest)
  useLayoutEffect(() => setOpen(latest), [latest])
  const postponed = action.error?.code === 'postponed'
  const args = Object.keys((action.args as object) ?? {}).length ? JSON.stringify(action.args) : ''
  return (
    <details open={open} class="attempt" onToggle={(event) => setOpen(event.currentTarget.open)}>
      <summary>
        <State of={postponed ? 'POSTPONED' : action.state} /> {action.stage} / {action.step}{!postponed && `, attempt ${action.attempt}`}{' '}
        <span class="soft">
          · <Lasting from={action.start_ts} to={action.finish_ts} />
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
            <dt>{postponed ? 'why' : 'error'}</dt>
            <dd>
              <Message of={action.error} />
            </dd>
          </div>
        )}
      </dl>
      {open && <AttemptOutput run={run} node={node} action={action} />}
      {action.payload !== undefined && (
        <figure>
          <figcaption>payload</figcaption>
          <pre tabIndex={0}>{JSON.stringify(action.payload, null, 2)}</pre>
        </figure>
      )}
    </details>
  )
}

interface CommandProps {
  run: Run
  live: Live
  node: string
  offer: Offer
  again: () => void
  close: () => void
}

function Retry({run, live, node, offer, latest: offered, again, close}: CommandProps & {latest: Offer | undefined}): JSX.Element {
  const [varies, setVaries] = useState(false)
  const latest = useLast(offered)
  const given = varies && latest ? latest : offer
  return (
    <Confirm
      title={`Retry ${node}?`}
      facts={factsOf(run, node)}
      consequence={given.consequence}
      action="Retry"
      line={(reason) => ['run', 'retry', run.id, '--node', node, ...flagsOf(given), ...(reason ? ['--reason', reason] : [])]}
      send={async ({reason, write}) => {
        try {
          const answer = await write<Run>('POST', `/runs/${run.id}/retry`, {nodes: [node], latest: given.latest, reason: reason || undefined} satisfies Retry)
          if (answer.id !== run.id) go('/runs/' + answer.id)
        } finally {
          void live.refresh()
          again()
        }
      }}
      close={close}
    >
      {latest && <Variant of={latest} checked={varies} set={setVaries} />}
    </Confirm>
  )
}

/** Resolve asks the operator to check the node, and to record the result as DONE or FAILED. */
function Resolve({run, live, node, offer, again, close}: CommandProps): JSX.Element {
  const [state, setState] = useState(offer.state ?? '')
  return (
    <Confirm
      title={offer.state ? `Accept ${node} as done?` : `How did ${node} end?`}
      facts={factsOf(run, node)}
      consequence={offer.consequence}
      action={offer.state ? 'Accept' : 'Decide'}
      reason="required"
      line={(reason) => ['run', 'resolve', run.id, node, state || 'DONE|FAILED', '--reason', reason || 'WHY']}
      send={async ({reason, write}) => {
        try {
          await write('POST', `/runs/${run.id}/nodes/${encodeURIComponent(node)}/resolve`, {state: state as Resolve['state'], reason} satisfies Resolve)
        } finally {
          void live.refresh()
          again()
        }
      }}
      close={close}
    >
      <fieldset>
        <legend>Check the {unitOf(run)}, then choose</legend>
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
