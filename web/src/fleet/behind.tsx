import type {ComponentChildren, JSX} from 'preact'
import {useState} from 'preact/hooks'
import {pathWith, type Query} from '../api/client'
import type {Behind, BehindNode, Remedy, Updates, VersionUse} from '../api/types'
import {Missing} from '../access/missing'
import {pathOf} from '../clusters/links'
import {useMaySomewhere} from '../data/rights'
import {capital, count} from '../data/runs'
import {go, query} from '../router'
import {Fold} from '../ui/fold'
import {Table} from '../ui/table'
import {Ago} from '../ui/time'

/** needs has three labels for each need: singular, plural, and a short form for the list of clusters. */
export const needs: Record<string, [one: string, many: string, short: string]> = {
  version: ['runs an older version', 'run an older version', 'older'],
  restart: ['needs a restart', 'need a restart', 'to restart'],
  reboot: ['needs a reboot', 'need a reboot', 'to reboot'],
  lag: ['lags', 'lag', 'lagging'],
  updates: ['has pending updates', 'have pending updates', 'to patch'],
}

export const nameOf = ({datastore = '', version = ''}: {datastore?: string; version?: string}): string => `${datastore} ${version}`.trim()

/** showing returns the URL that lists the given nodes. It keeps the current filter on clusters. */
export const showing = (nodes: Query): string => pathWith('/clusters', {find: query.value.get('find') ?? '', selector: query.value.get('selector') ?? '', ...nodes})

const shownVersions = 12
const unknownUpdates = 'unknown_updates'

export function PendingUpdates({of}: {of: Updates}): JSX.Element {
  return of.count === undefined ? <>unknown: {of.unknown}</> : <>{count(of.count, 'pending update')}; the package lists are from <Ago ts={of.lists_ts} /></>
}

/**
 * Overview counts the nodes by need and by version. Clicking a count lists its nodes, and clicking again closes the list.
 * On a phone it is folded, so that the clusters come first.
 */
export function Overview({of, asked}: {of: Behind; asked: Query}): JSX.Element {
  const datastores = [...new Set(of.versions.map((use) => use.datastore))].map((name) => of.versions.filter((use) => use.datastore === name))
  const [open, setOpen] = useState(Boolean(asked.need || asked.version))
  const link = (to: Query, chosen: boolean) => ({href: showing(chosen ? {} : to), 'aria-current': chosen || undefined})
  return (
    <section class="behind" aria-label="What is behind">
      <button type="button" class="filter-toggle" aria-expanded={open} onClick={() => setOpen(!open)}>
        What is behind
      </button>
      <ul class="counters">
        {Object.entries(needs).map(([need, [one, many]]) => {
          const n = of.needs[need] ?? 0
          const oldest = of.oldest_ts?.[need]
          const unknown = need === 'updates' && of.updates_unknown
          const text = oldest || n ? <><b>{count(n, 'node')}</b> {n === 1 ? one : many}</> : <><b>Unknown</b> which nodes {many}</>
          return (
            <li key={need} class={n ? 'warn' : 'none'}>
              {n ? <a {...link({need}, asked.need === need)}>{text}</a> : text}
              {oldest && <small>oldest fact: <Ago ts={oldest} /></small>}
              {unknown && <small><a {...link({need: unknownUpdates}, asked.need === unknownUpdates)}>unknown on {count(unknown, 'node')}</a></small>}
            </li>
          )
        })}
      </ul>
      {of.versions.length > 0 && (
        <dl class="card versions">
          {datastores.map((uses) => (
            <div key={uses[0]!.datastore}>
              <dt>{uses[0]!.datastore ?? 'without a driver'}</dt>
              <dd>
                {uses.slice(0, shownVersions).map(({datastore, version, nodes, clusters = 0, older}) => (
                  <a key={version} class={older ? 'warn' : undefined} {...link({datastore, version}, asked.version === version && asked.datastore === datastore)}>
                    <b>{version}</b> {older && 'older · '}
                    {count(nodes, 'node')} in {count(clusters, 'cluster')}
                  </a>
                ))}
                {uses.length > shownVersions && `and ${uses.length - shownVersions} more`}
              </dd>
            </div>
          ))}
        </dl>
      )}
    </section>
  )
}

/** Versions lists the datastore versions in one cluster. */
export function Versions({of}: {of: VersionUse[]}): JSX.Element {
  return <>{of[0]?.datastore} {of.slice(0, 3).map((use, i) => <span key={i} class={use.older ? 'older' : 'soft'}>{use.version} </span>)}{of.length > 3 && '…'}</>
}

/** Nodes lists the selected nodes, below buttons for the runs that would bring them up to date. */
export function Nodes({of: {nodes, total, remedies}, asked}: {of: Behind; asked: Query}): JSX.Element {
  const place = (node: BehindNode): string => pathWith(pathOf(node.cluster_id), {node: node.node_id})
  const may = useMaySomewhere({permission: 'start'})
  const need = asked.version ? undefined : asked.need
  const why = (node: BehindNode): ComponentChildren =>
    need === 'updates' || need === unknownUpdates ? <PendingUpdates of={node.updates!} /> :
    need === 'restart' ? node.needs_restart : need === 'reboot' ? node.needs_reboot : need === 'lag' ? `${Math.floor(node.lag?.value ?? 0).toLocaleString('en')} ${node.lag?.unit} behind` : node.newest && `the newest is ${node.newest}`
  return (
    <section class="behind">
      <div class="title">
        <h2>
          {count(total, 'node')} {needs[need ?? '']?.[total === 1 ? 0 : 1] ?? 'with ' + (need === unknownUpdates ? 'unknown updates' : nameOf(asked as {}))}{' '}
          {total > nodes.length && <span class="soft">the first {nodes.length.toLocaleString('en')}</span>}
        </h2>
        <a href={showing({})}>Back to the clusters</a>
      </div>
      {remedies.map((remedy) => <RemedyLink key={nameOf(remedy)} of={remedy} may={may} main={remedies.length === 1} />)}
      {remedies.length > 0 && <Missing to="start a run" permission="start" />}
      {(need === 'version' || (!need && nodes[0]?.newest)) && <p class="soft">An upgrade is offered if a node has a driver, and another node runs a newer version of the same release series.</p>}
      <Table
        label="Nodes"
        rows={nodes}
        id={place}
        open={(node) => go(place(node))}
        columns={[
          {name: 'Cluster', cell: (node) => node.cluster_id},
          {name: 'Node', cell: (node) => <><a href={place(node)}>{node.node_id}</a> {node.primary && <span class="chip">primary</span>}</>},
          {name: 'Version', cell: nameOf, wide: true},
          {name: 'Why', cell: (node) => <Fold>{why(node)} {node.not_allowed && <span class="chip bad">its agent does not allow {node.not_allowed.join(' or ')}</span>}</Fold>, grows: true},
          {name: 'Observed', cell: (node) => <Ago ts={node.observed_ts} />, when: true},
        ]}
      />
    </section>
  )
}

/** RemedyLink links to the plan of a remedy, and says how many clusters the remedy leaves out. */
function RemedyLink({of, may, main}: {of: Remedy; may: boolean | undefined; main: boolean}): JSX.Element {
  const {start, action} = of
  const to = of.version ? ' to ' + nameOf(of) : ''
  return (
    <p class="remedy">
      {start && may && (
        <a class={main ? 'button main' : 'button'} href={pathWith('/start', {playbook: start.playbook, cluster: start.cluster, where: start.where, nodes: start.nodes?.join(), 'p.version': of.version})}>
          {capital(action)} {count(of.nodes, 'node')}{to}…
        </a>
      )}
      <span class="soft">
        {start && may && `${of.clusters > 1 ? `A campaign in ${count(of.clusters, 'cluster')}` : 'A run in ' + start.cluster}. You see the plan before it starts. `}
        {of.not_allowed && `No ${action}${to} in ${count(of.not_allowed, 'cluster')}: an agent there does not allow it. Add ${action} to datastore.allow in that agent's config file. `}
        {of.later && `That leaves ${count(of.later, 'cluster')} for a second campaign.`}
      </span>
    </p>
  )
}
