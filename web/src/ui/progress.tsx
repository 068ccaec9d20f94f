import type {JSX} from 'preact'
import type {Counts} from '../api/types'
import {nodeStates, total} from '../data/runs'
import {styleOf, Sign, wordsOf} from './state'

/** inOrder returns the states with non-zero counts, in display order. */
function inOrder(counts: Counts): [string, number][] {
  const ahead = ['WAITING', 'ADDED', 'PENDING', 'NOT_REACHED']
  const place = (state: string): number => (ahead.includes(state) ? -2 - ahead.indexOf(state) : ['RUNNING', 'PAUSED'].includes(state) ? -1 : nodeStates.indexOf(state))
  return Object.entries(counts)
    .filter(([, n]) => n > 0)
    .sort(([a], [b]) => place(b) - place(a)) // finished, then running, then pending
}

/** Bar is a progress bar with a segment for each state. */
export function Bar({counts, big}: {counts: Counts; big?: boolean}): JSX.Element {
  const all = inOrder(counts)
  const text = all.map(([state, n]) => `${n} ${wordsOf(state)}`).join(', ')
  return (
    <span class={big ? 'bar big' : 'bar'} role="img" aria-label={text || 'no nodes'} title={text}>
      {all.map(([state, n]) => (
        <span key={state} class={styleOf(state).tone + (state === 'RUNNING' || state === 'PAUSED' ? ' unfinished' : '')} style={{flexGrow: n}} />
      ))}
    </span>
  )
}

interface NumbersProps {
  counts: Counts
  /** Other words for some states. */
  words?: Record<string, string> | undefined
  chosen: string[]
  choose: (states: string[]) => void
}

/** Numbers shows the node count of each state. Clicking a count filters the nodes by that state. */
export function Numbers({counts, words, chosen, choose}: NumbersProps): JSX.Element {
  return (
    <p class="numbers">
      {inOrder(counts).map(([state, n]) => (
        <button
          key={state}
          type="button"
          class={'plain ' + styleOf(state).tone}
          aria-pressed={chosen.includes(state)}
          onClick={() => choose(chosen.includes(state) ? chosen.filter((one) => one !== state) : [...chosen, state])}
        >
          <Sign state={state} />
          <b>{n.toLocaleString('en')}</b> {words?.[state] ?? wordsOf(state)}
        </button>
      ))}
      <span class="soft">of {total(counts).toLocaleString('en')}</span>
    </p>
  )
}
