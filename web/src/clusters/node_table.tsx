import type {JSX} from 'preact'
import {useMemo} from 'preact/hooks'
import type {Counts, Picture, PictureNode} from '../api/types'
import {query, setQuery} from '../router'
import {pairs} from '../ui/facts'
import {FilterToggle} from '../ui/filter_toggle'
import {Fold} from '../ui/fold'
import {Numbers} from '../ui/progress'
import {State} from '../ui/state'
import {isLong, Table, type Column} from '../ui/table'
import {Ago} from '../ui/time'
import {besideStatus, problemsOf} from './condition'
import {Worst} from './findings'
import {roleOf, Version} from './node_card'
import {byName, byStatus, worstFirst} from './order'
import {greatestLag, lagOf, statusOf, whyOf} from './statuses'

interface Props {
  cluster: string
  nodes: PictureNode[]
  versions: Picture['versions']
  partial: boolean
  selected: string | undefined
}

/** NodeTable lists the nodes of a cluster, with search and a status filter. */
export function NodeTable({cluster, nodes, versions = [], partial, selected}: Props): JSX.Element {
  const inOrderOfNames = query.value.get('order') === 'name'
  const text = query.value.get('find') ?? ''
  const chosen = (query.value.get('status') ?? '').split(',').filter(Boolean)

  const ordered = useMemo(() => byName(nodes), [nodes])
  const groups = useMemo(() => byStatus(ordered), [ordered])
  const sorted = useMemo(() => (inOrderOfNames ? ordered : groups.flatMap(([, group]) => worstFirst(group))), [groups, inOrderOfNames])
  const rows = useMemo(() => {
    const wanted = text.toLowerCase().split(' ').filter(Boolean)
    return sorted.filter((node) => (chosen.length === 0 || chosen.includes(statusOf(node))) && wanted.every((word) => textOf(node).includes(word)))
  }, [sorted, text, chosen.join()])
  const counts: Counts = Object.fromEntries(groups.map(([status, group]) => [status, group.length]))
  const [hasRole, hasLag, hasVersion, hasWhy] = useMemo(() => [roleOf, greatestLag, (node: PictureNode) => node.store_version, whyOf].map((cell) => nodes.some(cell)), [nodes])
  const hasProblems = useMemo(() => nodes.some((node) => besideStatus(node).length), [nodes])
  const isOlder = (node: PictureNode): boolean => versions.some(({value, older}) => older && value === node.store_version)
  const columns: (Column<PictureNode> | false | undefined)[] = [
    {name: 'Status', cell: (node) => <State of={statusOf(node)} />},
    {name: 'Node', cell: (node) => <b>{node.node_id}</b>},
    hasRole && {name: 'Role', cell: roleOf},
    hasLag && {name: 'Lag', cell: (node) => (node.behind ? <span class="older">{lagOf(node)}</span> : lagOf(node) || greatestLag(node)), number: true},
    hasVersion && {name: 'Version', cell: (node) => <Version of={node.store_version} older={isOlder(node)} />},
    {name: 'Attributes', cell: (node) => <span class="attributes" title={pairs(node.attributes)}>{pairs(node.attributes)}</span>, wide: true, grows: !hasWhy},
    hasWhy && {name: 'Why', cell: (node) => whyOf(node) && (isLong(rows) ? whyOf(node) : <Fold>{whyOf(node)}</Fold>), wide: true, grows: true},
    {name: 'Observed', cell: (node) => <Ago ts={node.observed_ts} />, when: true, number: true},
    hasProblems && {name: 'Findings', cell: (node) => <Worst of={besideStatus(node)} />, wide: isLong(rows)},
  ]
  return (
    <section class="node-table">
      <div class="title">
        <Numbers counts={counts} chosen={chosen} choose={(statuses) => setQuery({status: statuses.join()})} />
        <form class="filter" onSubmit={(event) => event.preventDefault()}>
          <FilterToggle names={['find', 'order']} />
          {partial && <span class="soft">Reading the other nodes…</span>}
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
        </form>
      </div>
      <Table
        label={'Nodes of ' + cluster}
        rows={rows}
        id={(node) => node.node_id}
        open={(node) => setQuery({node: node.node_id})}
        selected={selected}
        empty={nodes.length ? 'No node matches.' : 'The cluster has no nodes.'}
        columns={columns.filter((column) => !!column)}
      />
    </section>
  )
}

const texts = new WeakMap<PictureNode, string>()

/** textOf returns the text that a search matches against. */
function textOf(node: PictureNode): string {
  let text = texts.get(node)
  if (text === undefined) {
    text = [node.node_id, node.role, node.store_version, pairs(node.attributes), node.status_reason, node.hold && whyOf(node), ...problemsOf(node).map(({summary}) => summary)].join(' ').toLowerCase()
    texts.set(node, text)
  }
  return text
}
