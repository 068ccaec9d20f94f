import type {JSX} from 'preact'
import {gravest, lookOf} from '../clusters/condition'
import {styleOf, Sign} from '../ui/state'
import {failoverOf, kinds, type Sorted, type Tile} from './picture'

/** Summary shows a count for each list on the screen, as a link to that list. Only counts of problems are coloured. */
export function Summary({lists, tiles}: {lists: Sorted; tiles: Tile[]}): JSX.Element {
  const worst = gravest(tiles.flatMap(({worst}) => worst ?? []))
  const numbers: [id: string, like: string, n: number, one: string, many?: string][] = [
    ['wrong', worst ? lookOf(worst) : 'HEALTHY', tiles.filter(kinds.unhealthy).length, 'cluster with problems', 'clusters with problems'],
    ['person', 'NEEDS_APPROVAL', lists.person.length, 'run needs a person', 'runs need a person'],
    ['failed', 'FAILED', lists.failed.length, 'failed run', 'failed runs'],
    ['clusters', 'FAILOVER', tiles.filter(failoverOf).length, 'cluster had a failover', 'clusters had a failover'],
    ['waiting', 'WAITING', lists.waiting.length, 'waiting'],
    ['running', 'RUNNING', lists.running.length, 'running'],
    ['held', 'HELD', lists.held.length, 'held node', 'held nodes'],
    ['queued', 'QUEUED', lists.queued.length, 'queued'],
    ['clusters', 'FROZEN', tiles.filter(kinds.frozen).length, 'frozen cluster', 'frozen clusters'],
  ]
  return (
    <ul class="counters">
      {numbers.map(([id, like, n, one, many], i) => {
        const text = (
          <>
            <b>{n.toLocaleString('en')}</b> <span>{n === 1 ? one : (many ?? one)}</span>
          </>
        )
        if (n === 0) return i < 3 && <li key={one} class="none">{text}</li>
        return (
          <li key={one} class={i < 3 ? styleOf(like).tone : undefined}>
            <a href={'#' + id} onClick={(event) => (event.preventDefault(), document.getElementById(id)?.scrollIntoView())}>
              {text}
              <Sign state={like} />
            </a>
          </li>
        )
      })}
    </ul>
  )
}
