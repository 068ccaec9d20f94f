import {signal} from '@preact/signals'
import type {JSX} from 'preact'
import {useMemo, useState} from 'preact/hooks'
import {expiry, Lifetime} from '../access/lifetime'
import {Missing} from '../access/missing'
import {canMakeSecrets, newSecret, ShownOnce} from '../access/secret'
import {ask, problemFrom, read} from '../api/client'
import type {Cluster, EnrollToken, InviteInputBody, Leader, List, Node} from '../api/types'
import {pathOf} from '../clusters/links'
import {now} from '../data/clock'
import {useLoaded} from '../data/load'
import {useMaySomewhere} from '../data/rights'
import {StartLink} from '../playbooks/start_link'
import {Banner} from '../ui/banner'
import {quoted} from '../ui/command_line'
import {Confirm} from '../ui/confirm'
import {Foreseen} from '../ui/foreseen'
import {Mark} from '../ui/mark'
import {State} from '../ui/state'
import {Time} from '../ui/time'

interface Invitation {
  line: string
  cluster: string
  node: string
  expire: string
  /** The nodes that the cluster had before the invitation. */
  before: Node[]
}

const nodesOf = (cluster: string): Promise<Node[]> =>
  read<List<Node>>(pathOf(cluster) + '/nodes', {limit: 1000}).then(({items}) => items, (error) => (problemFrom(error).status === 404 ? [] : Promise.reject(error)))

/**
 * InviteButton creates the command with which a node joins a cluster. It is hidden unless the user may enrol nodes.
 * If no cluster is given, the dialog asks for a name.
 */
export function InviteButton({cluster}: {cluster?: string}): JSX.Element | null {
  const [asking, setAsking] = useState(false)
  const [made, setMade] = useState<Invitation>()
  if (!useMaySomewhere({permission: 'enroll', cluster}) || !canMakeSecrets) return null
  return (
    <>
      <button type="button" onClick={() => setAsking(true)}>
        Add a node…
      </button>
      {asking && <Ask cluster={cluster} made={setMade} close={() => setAsking(false)} />}
      {made && (
        <ShownOnce title={`Add ${made.node || 'nodes'} to ${made.cluster}`} text={made.line} close={() => setMade(undefined)}>
          <p>Run it as root on the machine, before <Time ts={made.expire} />.</p>
          <Arrivals of={made} />
        </ShownOnce>
      )}
    </>
  )
}

/** first is the invitation for the first node. It stays on the screen after that node joins, until the user follows a link. */
const first = signal<Invitation>()

/** awaitsFirstNode reports whether to show FirstNode instead of the normal screen. */
export const awaitsFirstNode = (clusters: Cluster[] | undefined): boolean => Boolean(first.value ?? clusters?.every((one) => one.nodes === 0))

/** FirstNode guides the user through adding the first node to an empty installation. */
export function FirstNode(): JSX.Element {
  const may = useMaySomewhere({permission: 'enroll'})
  const lacks = useLoaded('authority ' + may, async () => may && ask(pathOf('any') + '/invitations/consequence', {}), 0).problem.value?.code === 'no_authority'
  const [cluster, setCluster] = useState(first.value?.cluster ?? '')
  const [asking, setAsking] = useState(false)
  const [copied, setCopied] = useState('')
  const made = first.value
  return (
    <section class="card first">
      <h2>Add the first node</h2>
      <p class="soft">A node is a machine with a datastore, and with the package <a href="/docs/install">replicante-agent</a>. It joins a cluster with one line.</p>
      <Missing to="add a node" permission="enroll" />
      {lacks || !canMakeSecrets ? (
        <Banner like="PENDING_APPROVE">
          This installation cannot invite nodes: it {lacks ? 'has no certificate authority of its own' : 'serves this page without TLS'}. <a href="/docs/reference/configuration#authority">Give it an authority</a>, or
          configure each agent yourself, as <a href="/docs/install">the manual</a> says.
        </Banner>
      ) : may && (
        <ol>
          <li>
            <form onSubmit={(event) => (event.preventDefault(), setAsking(true))}>
              <label>
                <b>Name its cluster</b>
                <input required placeholder="orders" autocapitalize="off" maxLength={253} value={cluster} onInput={(event) => setCluster(event.currentTarget.value.trim())} />
              </label>
              <button class={made ? undefined : 'main'}>Get {made ? 'another' : 'the'} line…</button>
            </form>
          </li>
          <li class={made ? undefined : 'soft'}>
            <b>Run the line on the machine, as root</b>
            {made && (
              <>
                <p class="command">
                  <code>{made.line}</code>
                  <button type="button" onClick={() => void navigator.clipboard?.writeText(made.line).then(() => setCopied(made.line))}>{copied === made.line ? 'Copied' : 'Copy'}</button>
                </p>
                <p class="soft">The line works until <Time ts={made.expire} />. Copy it now, because it is not shown again after a reload.</p>
              </>
            )}
          </li>
          <li class={made ? undefined : 'soft'}>
            <b>See it appear</b>
            {made && <Arrivals of={made} leave={() => (first.value = undefined)} />}
          </li>
        </ol>
      )}
      {asking && <Ask cluster={cluster} made={(one) => (first.value = one)} close={() => setAsking(false)} />}
    </section>
  )
}

/** Arrivals lists the nodes that have joined since the invitation. It calls leave when the user follows one of its links. */
function Arrivals({of: {cluster, node, before, expire}, leave}: {of: Invitation; leave?: () => void}): JSX.Element {
  const known = useLoaded('arrivals ' + cluster, () => nodesOf(cluster), 2000).value.value ?? []
  const starts = new Map(before.map((one) => [one.node_id, one.start_ts]))
  const come = known.filter(({node_id, start_ts}) => !starts.has(node_id) || (node_id === node && start_ts !== starts.get(node)))
  return (
    <div class="arrivals" role="status">
      {come.map((one) => (
        <p key={one.node_id}>
          <b>{one.node_id}</b> has joined {cluster}. <State of={one.status} /> <span class="soft">{one.status_reason}</span>
        </p>
      ))}
      {come.length === 0 ? (
        <p>{now.value < Date.parse(expire) ? <Mark like="AWAITING">Waiting for the node…</Mark> : 'The line has expired.'}</p>
      ) : leave && (
        <p class="remedy" onClick={(event) => (event.target as Element).closest('a') && setTimeout(leave)}>
          <a class="button main" href={pathOf(cluster)}>Open {cluster}</a>
          <span>{!node && 'The other machines of the cluster join with the same line. '}<StartLink cluster={cluster} inText="Plan a first run" /></span>
        </p>
      )}
    </div>
  )
}

function Ask({cluster: given, made, close}: {cluster: string | undefined; made: (made: Invitation) => void; close: () => void}): JSX.Element {
  const opened = useMemo(Date.now, [])
  const secret = useMemo(newSecret, [])
  const [cluster, setCluster] = useState(given ?? '')
  const [node, setNode] = useState('')
  const [hours, setHours] = useState(1)
  const path = pathOf(cluster) + '/invitations'
  return (
    <Confirm
      title="Invite nodes?"
      facts={[['cluster', given && <b>{given}</b>]]}
      consequence={cluster ? <Foreseen path={path} body={{node}} /> : 'The cluster need not exist yet.'}
      action="Get the line"
      reason="none"
      line={() => ['node', 'invite', '--cluster', cluster, ...(node ? ['--node', node] : []), '--ttl', `${hours}h`]}
      send={async ({write}) => {
        const expire = expiry(opened, hours)
        // Read first: nothing may fail once the invitation exists.
        const [{text, hash}, replicas, before] = await Promise.all([secret, read<List<Leader>>('/replicas'), nodesOf(cluster)])
        const {pin} = await write<EnrollToken>('POST', path, {node: node || undefined, hash, expire_ts: expire} satisfies InviteInputBody)
        const urls = [...new Set(replicas.items.map((one) => one.advertise))].sort().join() || location.origin
        made({line: `REPLIAGENT_TOKEN=${text}.${pin} repliagent join ${quoted(urls)}`, cluster, node, expire, before})
      }}
      close={close}
    >
      {!given && (
        <label>
          Cluster
          <input value={cluster} required maxLength={253} onInput={(event) => setCluster(event.currentTarget.value.trim())} />
        </label>
      )}
      <label>
        Node
        <input value={node} maxLength={253} placeholder="any new node" onInput={(event) => setNode(event.currentTarget.value.trim())} />
      </label>
      <Lifetime value={hours} choices={[1, 4, 24, 168]} set={setHours} />
    </Confirm>
  )
}
