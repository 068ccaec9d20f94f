import type {JSX} from 'preact'
import {useEffect, useState} from 'preact/hooks'
import {nameOf} from '../api/access'
import {ask} from '../api/client'
import type {Hold, HoldRequest, HoldStatus, Node, ReleaseRequest} from '../api/types'
import {useLoaded} from '../data/load'
import {useMay} from '../data/rights'
import {holdPlaybook as playbook} from '../data/runs'
import {caller} from '../data/status'
import {useAsked} from '../jump/asked'
import {Banner} from '../ui/banner'
import {Confirm} from '../ui/confirm'
import {causedBy, Message} from '../ui/message'
import {pathOfNode} from './links'
import {holdState, isGranted} from './statuses'

/** NodeHold says who holds a node, and lets an operator hold or release it. */
export function NodeHold({node, again}: {node: Node; again: () => void}): JSX.Element {
  const [requested, setRequested] = useState<HoldStatus>()
  const {hold} = node
  const isFulfilled = hold !== undefined && hold.run_id === requested?.run_id
  useEffect(() => {
    if (isFulfilled) setRequested(undefined)
  }, [isFulfilled])
  return (
    <>
      {hold && (
        <Banner like={holdState(hold)}>
          <Message of={hold} />
          <div class="commands">
            <Release hold={hold} again={again} />
            <a href={'/runs/' + hold.run_id}>Details</a>
          </div>
        </Banner>
      )}
      {requested ? <Requested first={requested} again={again} dismiss={() => setRequested(undefined)} /> : !isGranted(hold) && !node.disabled && <HoldButton node={node} onRequest={setRequested} />}
    </>
  )
}

function HoldButton({node: {cluster_id: cluster, node_id: node, role}, onRequest}: {node: Node; onRequest: (status: HoldStatus) => void}): JSX.Element | null {
  const may = useMay({permission: 'start', cluster, playbook})
  const [asking, setAsking] = useState(false)
  const [lasts, setLasts] = useState('1h')
  useAsked(may ? ['hold'] : [], () => setAsking(true))
  if (!may) return null
  return (
    <>
      <button type="button" onClick={() => setAsking(true)}>
        Hold…
      </button>
      {asking && (
        <Confirm
          title={`Hold ${node}?`}
          facts={[
            ['cluster', <b>{cluster}</b>],
            ['role', role?.toLowerCase()],
          ]}
          consequence="The hold is granted once the cluster can spare the node. A primary hands its role over first. From then on, the node counts as down until somebody releases it."
          action="Hold"
          line={(why) => ['node', 'hold', node, '--cluster', cluster, '--for', lasts, ...(why ? ['--reason', why] : [])]}
          send={async ({reason, write}) => onRequest(await write<HoldStatus>('POST', pathOfNode(cluster, node) + '/hold', {reason, for: lasts} satisfies HoldRequest))}
          close={() => setAsking(false)}
        >
          <label>
            Overdue after
            <select value={lasts} onChange={(event) => setLasts(event.currentTarget.value)}>
              {['15m', '1h', '4h', '12h', '1d', '7d'].map((one) => (
                <option key={one}>{one}</option>
              ))}
            </select>
          </label>
        </Confirm>
      )}
    </>
  )
}

/** Requested renews a hold until it is granted. If the renewals stop, the leader withdraws the request. */
function Requested({first, again, dismiss}: {first: HoldStatus; again: () => void; dismiss: () => void}): JSX.Element {
  const {cluster, node, run_id} = first.hold!
  const renewed = useLoaded('hold ' + run_id, () => ask<HoldStatus>(`${pathOfNode(cluster, node)}/hold/${run_id}`, undefined), 1000)
  const {state, hold, waiting, error, warnings} = renewed.value.value ?? first
  useEffect(again, [hold!.state])
  const ended = state !== 'RUNNING' && state !== 'PENDING'
  return (
    <Banner like={ended ? 'CANCELLED' : 'STALLED'}>
      <div role="status">
        <Message of={causedBy(`Node ${node} is not held${ended ? '' : ' yet'}`, error ?? renewed.problem.value ?? waiting)} />
        {!ended && <span class="cause">Keep this panel in view until the hold is granted. Otherwise the request is withdrawn.</span>}
        {warnings?.map((warning) => <Message key={warning.message} of={warning} />)}
      </div>
      <div class="commands">
        {ended ? (
          <button type="button" onClick={dismiss}>
            Dismiss
          </button>
        ) : (
          <Release hold={hold!} again={renewed.again} />
        )}
      </div>
    </Banner>
  )
}

/** Release is the button that releases a hold, or withdraws one that has not been granted. */
export function Release({hold, again}: {hold: Hold; again: () => void}): JSX.Element | null {
  const {cluster, node, holder, overdue, run_id} = hold
  const offered = useMay({permission: 'control', cluster, playbook}) && hold.state !== 'RELEASED'
  const [asking, setAsking] = useState(false)
  useAsked(offered ? ['release'] : [], () => setAsking(true))
  const isOwn = caller.value && hold.actor === nameOf(caller.value) && holder === hold.actor
  const force = !overdue && !isOwn
  const action = hold.state === 'WAITING' ? 'Withdraw' : 'Release'
  return (
    <>
      {offered && (
        <button type="button" class={isOwn ? undefined : 'danger'} onClick={() => setAsking(true)}>
          {action}…
        </button>
      )}
      {asking && (
        <Confirm
          title={hold.state === 'WAITING' ? `Withdraw the hold of ${node}?` : `Release ${node}?`}
          facts={[
            ['cluster', <b>{cluster}</b>],
            ['holder', holder],
            ['reason', hold.reason],
          ]}
          consequence={hold.on_release ?? 'The node stays in service. If it has handed a role over already, it does not get the role back.'}
          action={action}
          danger={!isOwn}
          reason={force ? 'required' : 'optional'}
          line={(why) => ['node', 'release', node, '--cluster', cluster, ...(force ? ['--force'] : []), ...(why ? ['--reason', why] : [])]}
          send={({reason, write}) => write('POST', pathOfNode(cluster, node) + '/release', {run_id, force, reason} satisfies ReleaseRequest).finally(again)}
          close={() => setAsking(false)}
        />
      )}
    </>
  )
}
