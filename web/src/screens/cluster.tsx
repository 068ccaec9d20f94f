import type {JSX} from 'preact'
import {useMemo} from 'preact/hooks'
import {problemFrom, read} from '../api/client'
import type {ClusterDocument, Counts, Node} from '../api/types'
import {InviteButton} from '../fleet/invite'
import {LastSeen} from '../clusters/last_seen'
import {LabelLinks, pathOf} from '../clusters/links'
import {NodePanel} from '../clusters/node_panel'
import {byName, byStatus} from '../clusters/order'
import {hasRules, Rules} from '../clusters/rules'
import {greatestLag, statusOf} from '../clusters/statuses'
import {useAll} from '../data/all'
import {useLoaded} from '../data/load'
import {StartLink} from '../playbooks/start_link'
import {query, setQuery} from '../router'
import {pairs} from '../ui/facts'
import {WithPanel} from '../ui/panel'
import {Problems} from '../ui/problems'
import {Bar, Numbers} from '../ui/progress'
import {State} from '../ui/state'
import {Table} from '../ui/table'
import type {Screen} from './screen'

function ClusterScreen({named}: {named: Record<string, string>}): JSX.Element {
  const cluster = named.cluster!
  const path = `/clusters/${encodeURIComponent(cluster)}/nodes`
  const all = useAll<Node>(path)
  const described = useLoaded('document of ' + cluster, () => readDocument(cluster), 10_000)
  const {labels, spec = {}} = described.value.value ?? {}
  const nodes = all.value.value
  const inOrderOfNames = query.value.get('order') === 'name'
  const text = query.value.get('find') ?? ''
  const statuses = query.value.get('status') ?? ''
  const open = query.value.get('node') ?? undefined

  const ordered = useMemo(() => byName(nodes ?? []), [nodes])
  const groups = useMemo(() => byStatus(ordered), [ordered])
  const sorted = useMemo(() => (inOrderOfNames ? ordered : groups.flatMap(([, group]) => group)), [groups, inOrderOfNames])
  const rows = useMemo(() => {
    const wanted = text.toLowerCase().split(' ').filter(Boolean)
    const chosen = statuses.split(',').filter(Boolean)
    return sorted.filter((node) => (chosen.length === 0 || chosen.includes(statusOf(node))) && wanted.every((word) => textOf(node).includes(word)))
  }, [sorted, text, statuses])
  const counts: Counts = Object.fromEntries(groups.map(([status, group]) => [status, group.length]))
  const hasLag = useMemo(() => sorted.some(greatestLag), [sorted])

  const encoded = encodeURIComponent(cluster)
  const shown = open === undefined ? undefined : sorted.find((node) => node.node_id === open)
  return (
    <WithPanel panel={shown && <NodePanel key={open} node={shown} again={all.again} close={() => setQuery({node: undefined})} />}>
      <div class="title">
        <h1>
          <a href="/clusters">Clusters</a> <span class="soft">/</span> {cluster}
        </h1>
        <div class="commands">
          <a class="button" href={'/runs?cluster=' + encoded}>
            Runs
          </a>
          <StartLink cluster={cluster} />
          <InviteButton cluster={cluster} />
        </div>
      </div>
      {(labels || spec.description) && (
        <p>
          <LabelLinks of={labels} /> {spec.description}
        </p>
      )}
      {hasRules(spec) && (
        <section>
          <h2>
            Rules <span class="soft">for every run, in addition to those of its playbook</span>
          </h2>
          <Rules of={spec} />
        </section>
      )}
      <Problems of={[all, described]} />
      {nodes && (
        <>
          <Bar counts={counts} big />
          <Numbers counts={counts} chosen={statuses.split(',').filter(Boolean)} choose={(chosen) => setQuery({status: chosen.join()})} />
          <form class="filter" onSubmit={(event) => event.preventDefault()}>
            <label>
              find
              <input type="search" data-find value={text} placeholder="name, zone=a, reason…" onInput={(event) => setQuery({find: event.currentTarget.value})} />
            </label>
            <label>
              order
              <select value={inOrderOfNames ? 'name' : ''} onChange={(event) => setQuery({order: event.currentTarget.value})}>
                <option value="">by status</option>
                <option value="name">by name</option>
              </select>
            </label>
            {all.partial.value && <span class="soft">Reading the other nodes…</span>}
          </form>
          <Table
            label={'Nodes of ' + cluster}
            rows={rows}
            id={(node) => node.node_id}
            open={(node) => setQuery({node: node.node_id})}
            selected={open}
            empty={nodes.length ? 'No node fits.' : 'The cluster has no nodes.'}
            columns={[
              {name: 'Status', cell: (node) => <State of={statusOf(node)} />, width: 130},
              {name: 'Node', cell: (node) => <b>{node.node_id}</b>, width: 160},
              {name: 'Why', cell: (node) => node.status_reason, grows: true},
              {name: 'Role', cell: (node) => node.role?.toLowerCase(), wide: true},
              ...(hasLag ? [{name: 'Lag', cell: greatestLag, wide: true, number: true}] : []),
              {name: 'Attributes', cell: (node) => pairs(node.attributes), wide: true},
              {name: 'Version', cell: (node) => node.store_version, wide: true},
              {name: 'Last seen', cell: (node) => <LastSeen of={node} />, when: true, number: true, width: 110},
            ]}
          />
        </>
      )}
    </WithPanel>
  )
}

/** readDocument returns an empty document for a cluster that has none. */
async function readDocument(cluster: string): Promise<Pick<ClusterDocument, 'labels' | 'spec'>> {
  try {
    return await read<ClusterDocument>(pathOf(cluster))
  } catch (error) {
    if (problemFrom(error).status === 404) return {spec: {}}
    throw error
  }
}

const texts = new WeakMap<Node, string>()

/** textOf is what is searched of a node. */
function textOf(node: Node): string {
  let text = texts.get(node)
  if (text === undefined) {
    text = [node.node_id, node.role, node.store_version, pairs(node.attributes), node.status_reason].join(' ').toLowerCase()
    texts.set(node, text)
  }
  return text
}

export const cluster: Screen = {path: '/clusters/:cluster', title: 'Cluster', view: ClusterScreen}
