import type {JSX} from 'preact'
import {useState} from 'preact/hooks'
import type {RunSummary} from '../api/types'
import {styleOf, Sign, State, wordsOf} from '../ui/state'
import {Time} from '../ui/time'
import {durationOf, roughly, scaleOf} from './figures'
import {When} from './when'

interface Props {
  /** Newest first. */
  runs: RunSummary[]
  usualMs: number | undefined
}

/** Bars draws a bar for each run, oldest on the left. The height shows the duration, and the colour and icon show the result. */
export function Bars({runs, usualMs}: Props): JSX.Element {
  const [pointed, point] = useState<string>()
  const shown = runs.find((run) => run.id === pointed) ?? runs[0]!
  const scale = scaleOf(runs.flatMap((run) => durationOf(run) ?? []), usualMs)
  const height = (ms: number): string => `${Math.min(100, (100 * ms) / scale)}%`
  return (
    <figure class="run-bars">
      <div>
        <div class="plot">
          <span class="top">{roughly(scale)}</span>
          <ol aria-label="The last runs, oldest first" onKeyDown={moveFocus}>
            {runs.toReversed().map((run) => (
              <li key={run.id}>
                <a
                  href={'/runs/' + run.id}
                  class={styleOf(run.state).tone + (run === shown ? ' shown' : '')}
                  tabIndex={run === shown ? 0 : -1}
                  aria-label={`${wordsOf(run.state)} on ${run.cluster}, ${outline(run)}, ${new Date(run.created_ts).toLocaleString()}`}
                  onMouseEnter={() => point(run.id)}
                  onFocus={() => point(run.id)}
                >
                  {run.state !== 'DONE' && <Sign state={run.state} />}
                  <i class={(durationOf(run) ?? 0) > scale ? 'cut' : undefined} style={{height: height(durationOf(run) ?? 0)}} />
                </a>
              </li>
            ))}
          </ol>
          {usualMs !== undefined && (
            <span class="usual" style={{height: height(usualMs)}}>
              <span>usual</span>
            </span>
          )}
        </div>
        <p class="ends">
          <When ts={runs.at(-1)!.created_ts} />
          {runs.length > 1 && <When ts={runs[0]!.created_ts} />}
        </p>
      </div>
      <figcaption>
        <State of={shown.state} />{' '}
        <span>
          <Time ts={shown.created_ts} /> on {shown.cluster}, {outline(shown)}
          {shown.requested_by && `, by ${shown.requested_by}`}
          {shown.reason && `: ${shown.reason}`}
        </span>
      </figcaption>
    </figure>
  )
}

/** outline gives a run's duration, and any reason why it may differ from other runs, such as a retry. */
function outline(run: RunSummary): string {
  const took = durationOf(run)
  return [took === undefined ? 'never began' : 'took ' + roughly(took), run.retried && 'retried', run.subset && 'some nodes only', `revision ${run.revision}`].filter(Boolean).join(', ')
}

/** moveFocus moves between the bars with the arrow keys. The whole chart is a single tab stop. */
function moveFocus(event: KeyboardEvent): void {
  const bars = [...(event.currentTarget as HTMLElement).querySelectorAll('a')]
  const at = bars.indexOf(event.target as HTMLAnchorElement)
  const to = {ArrowLeft: at - 1, ArrowRight: at + 1, Home: 0, End: bars.length - 1}[event.key]
  if (to === undefined || event.altKey || event.metaKey) return
  event.preventDefault()
  bars[to]?.focus()
}
