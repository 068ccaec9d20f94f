import type {JSX} from 'preact'
import type {HistoryEntry} from '../api/types'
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

/** looks maps each kind of entry to the state whose icon and colour it has. */
const looks: Record<string, string> = {
  joined: 'ADDED', disabled: 'DISABLED', down: 'UNHEALTHY', silent: 'UNREACHABLE', up: 'HEALTHY', primary: 'NEW_ROLE', role: 'NEW_ROLE',
  writes_down: 'WRITES_DOWN', writes_up: 'HEALTHY', restart: 'RESTARTED', reboot: 'RESTARTED', version: 'NEW_VERSION', interrupted: 'RETRIED',
  finding: 'WARNING', finding_ended: 'NO_LONGER_FOUND',
}

function lookOf({kind, state, to, unplanned}: HistoryEntry): string {
  if (kind === 'primary' && unplanned) return 'FAILOVER'
  if (kind === 'writes_up' && to !== 'up') return 'UNKNOWN'
  if (kind === 'hold' && state === 'DONE') return 'RELEASED'
  return state ? shownActivity(state) : (looks[kind] ?? 'GAP')
}

const formatted = (ts: string, parts: Intl.DateTimeFormatOptions): string => new Date(ts).toLocaleString('en-GB', {...parts, ...(utc.value && {timeZone: 'UTC'})})
const dayOf = ({ts}: HistoryEntry): string => formatted(ts, {weekday: 'long', day: 'numeric', month: 'long'})

/** ClusterHistory lists what has happened in a cluster, day by day. */
export function ClusterHistory({cluster}: {cluster: string}): JSX.Element {
  const since = query.value.get('since') ?? ''
  const {rows, newest, older, newer, problem} = usePages<HistoryEntry>(pathOf(cluster) + '/history', {since, limit: 100}, ({ts, id}) => placeAt(ts, id), 5000)
  const days = new Map<string, HistoryEntry[]>()
  for (const entry of rows ?? []) days.get(dayOf(entry))?.push(entry) ?? days.set(dayOf(entry), [entry])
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
      {[...days].map(([day, entries]) => (
        <section key={day}>
          <h2>{day}</h2>
          <ol class="card">
            {entries.map((entry) => (
              <Entry key={entry.id} of={entry} />
            ))}
          </ol>
        </section>
      ))}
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

function Entry({of}: {of: HistoryEntry}): JSX.Element {
  const {ts, kind, run_id, nodes = []} = of
  return (
    <li class={styleOf(lookOf(of)).tone} data-kind={kind}>
      <time dateTime={ts} title={ts}>
        {formatted(ts, {timeStyle: 'medium'})}
      </time>
      <Sign state={lookOf(of)} />
      <div>
        <Message of={of} />
      </div>
      {run_id ? (
        <a data-row href={'/runs/' + run_id}>
          {kind === 'hold' ? 'Open the hold' : 'Open the run'}
        </a>
      ) : (
        nodes.length === 1 && (
          <button data-row type="button" class="plain" onClick={() => setQuery({node: nodes[0]})}>
            Open the node
          </button>
        )
      )}
    </li>
  )
}
