import type {JSX} from 'preact'
import type {HistoryLine} from '../api/types'
import {utc} from '../data/clock'
import {placeAt} from '../data/history'
import {usePages} from '../data/pages'
import {query, setQuery} from '../router'
import {shownActivity} from '../run/figures'
import {CommandLine} from '../ui/command_line'
import {Message} from '../ui/message'
import {Problems} from '../ui/problems'
import {Sign, styleOf} from '../ui/state'
import {pathOf} from './links'

const periods = [['', 'Any time'], ['12h', 'Last 12 hours'], ['24h', '24 hours'], ['7d', '7 days']] as const

/** looks maps the kinds of lines without a severity to the states whose icons and colours they have. */
const looks: Record<string, string> = {
  joined: 'ADDED', disabled: 'DISABLED', enabled: 'ADDED', up: 'HEALTHY', primary: 'NEW_ROLE', role: 'NEW_ROLE', restart: 'RETRIED', reboot: 'RETRIED', version: 'NEW_VERSION',
  interrupted: 'RETRIED', finding_ended: 'NO_LONGER_FOUND',
}

function lookOf({kind, state, severity}: HistoryLine): string {
  if (severity) return kind === 'primary' ? 'FAILOVER' : severity.toUpperCase()
  if (kind === 'hold' && state === 'DONE') return 'RELEASED'
  return state ? shownActivity(state) : (looks[kind] ?? 'GAP')
}

const formatted = (ts: string, parts: Intl.DateTimeFormatOptions): string => new Date(ts).toLocaleString('en-GB', {...parts, ...(utc.value && {timeZone: 'UTC'})})
const headingOf = ({ts, lasts}: HistoryLine): string => lasts ? 'Still going on' : formatted(ts, {weekday: 'long', day: 'numeric', month: 'long'})

/** placeOf sorts what still lasts before any time. */
export const placeOf = ({ts, id, lasts}: HistoryLine): string => (lasts ? 'now' : placeAt(ts, id!))

/** ClusterHistory lists what still lasts in a cluster, and then what has happened, day by day. */
export function ClusterHistory({cluster}: {cluster: string}): JSX.Element {
  const since = query.value.get('since') ?? ''
  const {rows, newest, older, newer, problem} = usePages<HistoryLine>(pathOf(cluster) + '/history/lines', {since, limit: 100}, placeOf, 5000)
  return (
    <section class="cluster-history" aria-label="History">
      <div class="periods" role="group" aria-label="Period">
        {periods.map(([value, label]) => (
          <button key={value} type="button" aria-pressed={value === since} onClick={() => setQuery({since: value})}>
            {label}
          </button>
        ))}
      </div>
      <Problems of={[newest]} />
      {newer && (
        <button type="button" onClick={newer}>
          Newer entries
        </button>
      )}
      <Days of={rows ?? []} heading="h2" />
      {rows?.length === 0 && <p class="card empty">Nothing has happened in this period.</p>}
      {older && (
        <button type="button" onClick={() => void older()}>
          Older entries
        </button>
      )}
      {problem && <p class="problem">{problem}</p>}
      <CommandLine args={['cluster', 'history', cluster, ...(since ? ['--since', since] : [])]} />
    </section>
  )
}

/** Days lists the lines of a history, with a heading for each day. */
export function Days({of, heading: Heading}: {of: HistoryLine[]; heading: 'h2' | 'h3'}): JSX.Element {
  const days = new Map<string, HistoryLine[]>()
  for (const line of of) days.get(headingOf(line))?.push(line) ?? days.set(headingOf(line), [line])
  return (
    <>
      {[...days].map(([day, lines]) => (
        <section key={day}>
          <Heading>{day}</Heading>
          <ol class="card">
            {lines.map((line, i) => (
              <Line key={line.id ?? i} of={line} />
            ))}
          </ol>
        </section>
      ))}
    </>
  )
}

const timeOf = (ts: string): JSX.Element => (
  <time dateTime={ts} title={ts}>
    {formatted(ts, {timeStyle: 'medium'})}
  </time>
)

function Line({of}: {of: HistoryLine}): JSX.Element {
  const {ts, kind, cluster, run_id, nodes = [], entries = []} = of
  const text = <Message of={{explanation: {headline: of.text}}} />
  return (
    <li class={styleOf(lookOf(of)).tone} data-kind={kind}>
      {timeOf(ts)}
      <Sign state={lookOf(of)} />
      <div>
        {cluster && cluster !== '*' && <a class="cluster" href={pathOf(cluster) + '?view=history'}>{cluster}</a>}
        {entries.length > 1 || entries[0]?.explanation?.cause ? (
          <details>
            <summary>{text}</summary>
            {entries.map((entry) => (
              <div key={entry.id}>
                {timeOf(entry.ts)}
                <p>
                  <Message of={entry} />
                </p>
              </div>
            ))}
          </details>
        ) : (
          text
        )}
      </div>
      {run_id ? (
        <a data-row href={'/runs/' + run_id}>
          {kind === 'hold' ? 'Open the hold' : 'Open the run'}
        </a>
      ) : (
        !cluster && nodes.length === 1 && (
          <button data-row type="button" class="plain" onClick={() => setQuery({node: nodes[0]})}>
            Open the node
          </button>
        )
      )}
    </li>
  )
}
