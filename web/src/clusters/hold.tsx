import type {JSX} from 'preact'
import {useState} from 'preact/hooks'
import type {Hold, ReleaseRequest} from '../api/types'
import {useMay} from '../data/rights'
import {Banner} from '../ui/banner'
import {Confirm} from '../ui/confirm'
import {Ago} from '../ui/time'
import {pathOf} from './links'

/** HoldBanner says who holds a node, and lets an operator release it. */
export function HoldBanner({hold, again}: {hold: Hold; again: () => void}): JSX.Element {
  const {cluster, node, holder, reason, overdue, run_id} = hold
  const may = useMay({permission: 'control', cluster, playbook: 'builtin.hold'})
  const [asking, setAsking] = useState(false)
  const granted = hold.state === 'GRANTED'
  const force = !overdue
  return (
    <Banner like={overdue ? 'FAILED' : 'PAUSED'}>
      <p>
        <a href={'/runs/' + run_id}>{granted ? 'Held' : 'Released'}</a> by <b>{holder}</b>
        {reason && `: ${reason}`}
      </p>
      <p>
        {overdue && 'The hold is overdue. '}
        {granted ? (
          <>
            Granted <Ago ts={hold.granted_ts} />; the time limit ends <Ago ts={hold.expires_ts} />.
          </>
        ) : (
          'The hold ends when the node is healthy.'
        )}
      </p>
      {granted && may && (
        <button type="button" class="danger release" onClick={() => setAsking(true)}>
          Release…
        </button>
      )}
      {asking && (
        <Confirm
          title={`Release ${node}?`}
          facts={[
            ['cluster', <b>{cluster}</b>],
            ['held by', holder],
          ]}
          consequence={`Make sure that ${holder} has finished. As soon as ${node} is healthy, a run or another holder may take the next node out of service.`}
          action="Release"
          danger
          reason={force ? 'required' : 'optional'}
          line={(why) => ['node', 'release', node, '--cluster', cluster, ...(force ? ['--force'] : []), ...(why ? ['--reason', why] : [])]}
          send={({reason: why, write}) => write('POST', `${pathOf(cluster)}/nodes/${encodeURIComponent(node)}/release`, {run_id, force, reason: why} satisfies ReleaseRequest).finally(again)}
          close={() => setAsking(false)}
        />
      )}
    </Banner>
  )
}
