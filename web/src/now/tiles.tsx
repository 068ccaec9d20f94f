import type {JSX} from 'preact'
import {pathWith} from '../api/client'
import {lookOf} from '../clusters/condition'
import {Health} from '../clusters/health'
import {pathOf} from '../clusters/links'
import {count, titleOf} from '../data/runs'
import {query, setQuery} from '../router'
import {listedState} from '../run/figures'
import {Sign, State, styleOf, wordsOf} from '../ui/state'
import {Ago, Time} from '../ui/time'
import {More} from './part'
import {failoverOf, kinds, needsPerson, type Tile} from './picture'
import {StageBar} from './progress'

/** shown is how many tiles there are until the user asks for all. */
const shown = 8
const shownRuns = 2

const signs: Record<string, string> = {unhealthy: 'UNHEALTHY', busy: 'RUNNING', frozen: 'FROZEN', quiet: 'HEALTHY'}

export const showsAllTiles = (): boolean => query.value.has('all')

/** Tiles are the clusters, the most urgent first. If there are many, they are counted by kind, and each count is a filter. */
export function Tiles({tiles}: {tiles: Tile[]}): JSX.Element {
  const many = tiles.length > shown
  const chosen = Object.entries(kinds).find(([kind]) => many && kind === query.value.get('clusters'))
  const fitting = chosen ? tiles.filter(chosen[1]) : tiles
  const all = showsAllTiles()
  const more = (all || fitting.length > shown) && <More all={all} of={fitting.length} set={(all) => setQuery({all: all ? 'clusters' : ''})} />
  return (
    <section id="clusters">
      <h2>
        Clusters {tiles.length > 0 && <span class="soft">{tiles.length.toLocaleString('en')}</span>} {more}
      </h2>
      {many && (
        <p class="kinds">
          {Object.entries(kinds).map(([kind, is]) => (
            <button key={kind} type="button" class="plain" aria-pressed={kind === chosen?.[0]} onClick={() => setQuery({clusters: kind === chosen?.[0] ? '' : kind})}>
              <Sign state={signs[kind]!} />
              <b>{tiles.filter(is).length.toLocaleString('en')}</b> {kind === 'unhealthy' ? 'with problems' : kind}
            </button>
          ))}
        </p>
      )}
      {tiles.length === 0 ? (
        <p class="empty">
          No node has registered yet. See <a href="/docs/install">how to install agents</a>.
        </p>
      ) : (
        <ul class="tiles">
          {(all ? fitting : fitting.slice(0, shown)).map((tile) => (
            <ClusterTile key={tile.cluster.cluster_id} tile={tile} />
          ))}
        </ul>
      )}
    </section>
  )
}

function ClusterTile({tile}: {tile: Tile}): JSX.Element {
  const {cluster, worst, freezes, runs} = tile
  const failover = failoverOf(tile)
  const tone = worst ? styleOf(lookOf(worst)).tone : runs.some(needsPerson) ? 'warn' : ''
  return (
    <li class={'tile ' + tone}>
      <h3>
        <a href={pathOf(cluster.cluster_id)}>{cluster.cluster_id}</a> <span class="soft">{count(cluster.nodes, 'node')}</span>
      </h3>
      <div>
        <Health of={cluster} />
      </div>
      {failover && (
        <div>
          <Sign state="FAILOVER" />
          <a href={pathOf(cluster.cluster_id) + '?view=history'} title={`from ${failover.from} to ${failover.to}`}>
            failover to {failover.to}
          </a>
          <span class="soft">
            <Ago ts={failover.ts} />
          </span>
        </div>
      )}
      {freezes.slice(0, 1).map(({name, reason, until_ts}) => (
        <div key={name} title={reason}>
          <State of="FROZEN" />
          <a href={pathWith('/schedules', {freeze: name})}>{name}</a>
          {freezes.length > 1 ? (
            <span class="soft">and {freezes.length - 1} more</span>
          ) : (
            until_ts && (
              <span class="soft">
                until <Time ts={until_ts} />
              </span>
            )
          )}
        </div>
      ))}
      {runs.slice(0, shownRuns).map((run) => {
        const state = listedState(run)
        return (
          <div key={run.id}>
            <Sign state={state} />
            <a href={'/runs/' + run.id} title={titleOf(run)}>
              {run.hold?.node ?? run.playbook.name}
            </a>
            <span class="soft">{wordsOf(state)}{state === 'HELD' && ' by ' + run.hold?.holder}</span>
            {state === 'RUNNING' && <StageBar run={run} />}
          </div>
        )
      })}
      {runs.length > shownRuns && <a href={pathWith('/runs', {cluster: cluster.cluster_id})}>and {count(runs.length - shownRuns, 'more run')}</a>}
    </li>
  )
}
