import type {JSX} from 'preact'
import {useMemo, useState} from 'preact/hooks'
import {expiry, Lifetime} from '../access/lifetime'
import {canMakeSecrets, newSecret, ShownOnce} from '../access/secret'
import type {EnrollToken, EnrollTokenInputBody} from '../api/types'
import {useMay} from '../data/rights'
import {Confirm} from '../ui/confirm'
import {Foreseen} from '../ui/foreseen'
import {Time} from '../ui/time'

interface Made {
  text: string
  node: string
  expire: string
}

/** EnrolButton makes a token with which a node gets its certificate, for who may do that. */
export function EnrolButton({cluster}: {cluster: string}): JSX.Element | null {
  const may = useMay({permission: 'enroll', cluster})
  const [asking, setAsking] = useState(false)
  const [made, setMade] = useState<Made>()
  if (!may || !canMakeSecrets) return null
  return (
    <>
      <button type="button" onClick={() => setAsking(true)}>
        Enrol a node…
      </button>
      {asking && <Ask cluster={cluster} made={setMade} close={() => setAsking(false)} />}
      {made && (
        <ShownOnce title={`Token for ${made.node || 'a node'} of ${cluster}`} text={made.text} close={() => setMade(undefined)}>
          <p>
            On the node, write it to a file that only root can read. Then run this before <Time ts={made.expire} />:
          </p>
          <pre tabIndex={0}>repliagent enroll --config /etc/replicante/repliagent.yaml --token - &lt; FILE</pre>
        </ShownOnce>
      )}
    </>
  )
}

function Ask({cluster, made, close}: {cluster: string; made: (made: Made) => void; close: () => void}): JSX.Element {
  const opened = useMemo(Date.now, [])
  const secret = useMemo(newSecret, [])
  const [node, setNode] = useState('')
  const path = `/clusters/${encodeURIComponent(cluster)}/enroll-tokens`
  const [hours, setHours] = useState(1)
  return (
    <Confirm
      title="Enrol a node?"
      facts={[['cluster', <b>{cluster}</b>]]}
      consequence={<Foreseen path={path} body={{node}} />}
      action="Make a token"
      reason="none"
      line={() => ['node', 'enroll-token', '--cluster', cluster, ...(node ? ['--node', node] : []), '--ttl', `${hours}h`]}
      send={async ({write}) => {
        const {text, hash} = await secret
        const expire = expiry(opened, hours)
        const {pin} = await write<EnrollToken>(
          'POST',
          path,
          {node: node || undefined, hash, expire_ts: expire} satisfies EnrollTokenInputBody,
        )
        made({text: `${text}.${pin}`, node, expire})
      }}
      close={close}
    >
      <label>
        Node
        <input value={node} maxLength={253} placeholder="any" onInput={(event) => setNode(event.currentTarget.value.trim())} />
      </label>
      <Lifetime value={hours} choices={[1, 4, 24, 168]} set={setHours} />
    </Confirm>
  )
}
