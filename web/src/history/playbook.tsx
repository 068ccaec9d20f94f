import type {ComponentChildren, JSX} from 'preact'
import {useState} from 'preact/hooks'
import {headlineOf, pathWith, read, tooltipOf} from '../api/client'
import type {LastFailure, PlaybookStats} from '../api/types'
import {useLoaded} from '../data/load'
import {count} from '../data/runs'
import {query, setQuery} from '../router'
import {CommandLine} from '../ui/command_line'
import {Problems} from '../ui/problems'
import {wordsOf} from '../ui/state'
import {Bars} from './bars'
import {percent, roughly} from './figures'

/** PlaybookHistory shows how long the last runs of a playbook took, and what failed. The URL's query can limit it to one cluster. */
export function PlaybookHistory({name, campaign}: {name: string; campaign?: boolean}): JSX.Element {
  const cluster = query.value.get('cluster') ?? ''
  const loaded = useLoaded(`stats ${name} ${cluster}`, () => read<PlaybookStats>(`/playbooks/${encodeURIComponent(name)}/stats`, {cluster}), 15_000)
  const stats = loaded.value.value
  const [seen] = useState(() => new Set<string>()) // keeps the other clusters in the dropdown while one is selected
  for (const one of [cluster, ...(stats?.runs.map((run) => run.cluster) ?? [])]) if (one) seen.add(one)
  const runs = (state?: string): string => pathWith('/runs', {playbook: name, cluster, state, children: cluster || campaign ? undefined : 'true'})
  return (
    <section class="playbook-history" aria-label="History">
      <div class="title">
        <h2>
          History {stats && stats.runs.length > 0 && <span class="soft">of the last {stats.runs.length === 1 ? 'run' : count(stats.runs.length, 'run')}</span>}
        </h2>
        <div>
          {(cluster || seen.size > 1) && (
            <select aria-label="Cluster of the history" value={cluster} onChange={(event) => setQuery({cluster: event.currentTarget.value})}>
              <option value="">on all clusters</option>
              {[...seen].sort().map((one) => (
                <option key={one}>{one}</option>
              ))}
            </select>
          )}
          <a href={runs()}>All its runs</a>
        </div>
      </div>
      <Problems of={[loaded]} />
      {stats?.runs.length === 0 && <p class="empty">No run has ended yet{cluster && ' on this cluster'}.</p>}
      {stats && stats.runs.length > 0 && (
        <>
          <div class="overview">
            <dl class="figures">
              <Figure name="usual duration" value={stats.usual ? roughly(stats.usual.median_ms) : '–'}>
                {!stats.usual ? 'no run is done' : stats.usual.runs === 1 ? 'from one run' : `${roughly(stats.usual.shortest_ms)} to ${roughly(stats.usual.longest_ms)}`}
              </Figure>
              <Figure name="failed" value={percent(stats.failed_share)} bad={stats.failed > 0}>
                {stats.failed > 0 ? <a href={runs('FAILED')}>{`${stats.failed} of ${count(stats.runs.length, 'run')}`}</a> : `0 of ${count(stats.runs.length, 'run')}`}
                {stats.cancelled > 0 && `, ${stats.cancelled} cancelled`}
              </Figure>
            </dl>
            <Bars runs={stats.runs} usualMs={stats.usual?.median_ms} />
          </div>
          {stats.steps.length > 0 && (
            <div class="rankings">
              <Ranking
                title="Steps that fail most"
                rows={stats.steps.map((one) => ({
                  name: one.step ?? wordsOf(one.code ?? 'no step'),
                  within: one.stage && 'in stage ' + one.stage,
                  amount: count(one.runs, 'run') + (one.nodes > one.runs ? `, ${count(one.nodes, campaign ? 'cluster' : 'node')}` : ''),
                  last: one.last,
                }))}
              />
              <Ranking
                title={campaign ? 'Clusters that fail most' : 'Nodes that fail most'}
                rows={stats.nodes.map((one) => ({name: one.node, within: !campaign && 'of ' + one.cluster, amount: count(one.runs, 'run'), last: one.last}))}
              />
            </div>
          )}
          {stats.truncated && <p class="soft">A run had more failures than are counted here.</p>}
          <CommandLine args={['playbook', 'stats', name, ...(cluster ? ['--cluster', cluster] : [])]} />
        </>
      )}
    </section>
  )
}

function Figure({name, value, bad, children}: {name: string; value: string; bad?: boolean; children: ComponentChildren}): JSX.Element {
  return (
    <div>
      <dt>{name}</dt>
      <dd>
        <b class={bad ? 'problem' : undefined}>{value}</b> {children}
      </dd>
    </div>
  )
}

interface Ranked {
  name: string
  within: string | false | undefined
  amount: string
  last: LastFailure
}

/** The number of rows that a ranking shows at first. */
const few = 3

/** Ranking lists what failed most. Each row links to its latest failure. */
function Ranking({title, rows}: {title: string; rows: Ranked[]}): JSX.Element {
  const [all, showAll] = useState(false)
  return (
    <div>
      <h3>{title}</h3>
      <ol aria-label={title}>
        {rows.slice(0, all ? undefined : few).map(({name, within, amount, last}) => (
          <li key={`${name} ${within}`}>
            <span>
              <a href={pathWith('/runs/' + last.run_id, {node: last.node})} title="Open the latest failure">
                {name}
              </a>{' '}
              <span class="soft">{within}</span>
            </span>
            <b>{amount}</b>
            <span class="soft last" title={tooltipOf(last.error)}>
              {headlineOf(last.error)}
            </span>
          </li>
        ))}
      </ol>
      {rows.length > few && (
        <button type="button" class="plain" aria-expanded={all} onClick={() => showAll(!all)}>
          {all ? 'Show fewer' : `Show ${rows.length - few} more`}
        </button>
      )}
    </div>
  )
}
