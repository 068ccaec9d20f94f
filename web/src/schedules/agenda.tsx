import type {JSX} from 'preact'
import {pathWith, read} from '../api/client'
import type {Agenda, AgendaDay, AgendaLine, AgendaRun} from '../api/types'
import {useLoaded, type Loaded} from '../data/load'
import {count} from '../data/runs'
import {query, setQuery} from '../router'
import {Banner} from '../ui/banner'
import {Time} from '../ui/time'
import {Clock, Collisions, shownZone} from './times'

/** useAgenda polls the agenda for the given number of hours, or by default for two weeks. */
export const useAgenda = (hours?: number): Loaded<Agenda> => useLoaded('agenda', () => read<Agenda>('/agenda', {hours, time_zone: shownZone()}), 15_000)

const named = (date: string, parts: Intl.DateTimeFormatOptions): string => new Date(date).toLocaleDateString('en-GB', {...parts, timeZone: 'UTC'})
const longName = (date: string): string => named(date, {weekday: 'long', day: 'numeric', month: 'long'})
const onlyCollisions = (): boolean => query.value.has('collisions')

/** Overview counts the collisions, and has a button for each day that scrolls to it. */
export function Overview({of: {days, starts, colliding}}: {of: Agenda}): JSX.Element {
  const show = (date: string): void => {
    const day = document.getElementById('day-' + date)
    day?.parentElement!.scrollTo({top: day.offsetTop})
    day?.parentElement!.scrollIntoView({block: 'nearest'})
  }
  return (
    <>
      {colliding > 0 && (
        <Banner like="PENDING_APPROVE">
          <b>
            {colliding.toLocaleString('en')} of {count(starts, 'start')}
          </b>{' '}
          in the next {count(days.length, 'day')} {colliding === 1 ? 'collides' : 'collide'} with a freeze, a window or another start.
        </Banner>
      )}
      <div class="days" role="group" aria-label="Days">
        {days.map(({date, starts, colliding, freezes}) => (
          <button key={date} type="button" title={freezes && 'Frozen by ' + freezes.join(', ')} onClick={() => show(date)}>
            <span>
              <span class="soft">{named(date, {weekday: 'short'})}</span> <b>{named(date, {day: 'numeric'})}</b>
            </span>
            <small class="soft starts">{starts ? count(starts, 'start') : '–'}</small>
            {colliding > 0 && (
              <small class="chip warn">
                {colliding.toLocaleString('en')} <span class="starts">{colliding === 1 ? 'collides' : 'collide'}</span>
              </small>
            )}
            {freezes && <small class="freeze">freeze</small>}
          </button>
        ))}
      </div>
    </>
  )
}

/** Days lists what happens on each day. */
export function Days({of: {days, colliding, starts, cut, until_ts, unlisted}}: {of: Agenda}): JSX.Element {
  const only = colliding > 0 && onlyCollisions()
  const shown = days.filter((day) => (only ? day.colliding : linesOf(day).length > 0 || day.freezes))
  return (
    <section>
      <div class="title">
        <h2>
          The next two weeks <span class="soft">in {shownZone()}</span>
        </h2>
        {colliding > 0 ? (
          <label class="check">
            <input type="checkbox" checked={only} onChange={() => setQuery({collisions: only ? undefined : 'only'})} />
            Only collisions
          </label>
        ) : (
          starts > 0 && <span class="soft">{count(starts, 'start')}, no collision</span>
        )}
      </div>
      <div class="agenda card" role="region" aria-label="Agenda" tabIndex={0}>
        {shown.map((day) => (
          <Day key={day.date} of={day} only={only} isToday={day === days[0]} />
        ))}
        {shown.length === 0 && <p class="empty">No schedule is due, and no window or freeze begins.</p>}
      </div>
      {cut && (
        <p class="soft">
          There are too many starts, so the agenda ends at <Time ts={until_ts} />.
        </p>
      )}
      {unlisted && <p class="soft">{unlisted.toLocaleString('en')} more windows and freezes are not listed. Collisions with them are still shown.</p>}
    </section>
  )
}

/** Listed is a line of the agenda. If it stands for an open run, it has the kind of a start. */
export type Listed = AgendaLine & {run?: AgendaRun}

/** linesOf merges the lines and the open runs of a day, in time order. */
export function linesOf({lines, runs = []}: AgendaDay): Listed[] {
  const waiting = runs.map((run): Listed => ({kind: 'start', ts: run.ts, name: run.run_id, times: 1, total: 1, run}))
  return [...lines, ...waiting].sort((a, b) => Date.parse(a.ts) - Date.parse(b.ts))
}

function Day({of, only, isToday}: {of: AgendaDay; only: boolean; isToday: boolean}): JSX.Element {
  const {date, freezes, more} = of
  return (
    <div id={'day-' + date}>
      <h3>
        {isToday && 'Today, '}
        {longName(date)}
        {freezes && <span class="chip busy">freeze {freezes.join(', ')}</span>}
      </h3>
      <ol>
        {linesOf(of)
          .filter((line) => !only || line.colliding)
          .map((line, i) => (
            <li key={i} class={line.kind === 'window' ? 'soft' : undefined}>
              <span>{line.ongoing ? 'now' : <Clock ts={line.ts} on={line.ts} />}</span>
              <p>
                <Line of={line} />
              </p>
            </li>
          ))}
      </ol>
      {more && <p class="empty">{count(more, 'more line')} of this day {more === 1 ? 'is' : 'are'} left out.</p>}
    </div>
  )
}

/** whereOf names the clusters of a line. */
export function whereOf({clusters = [], total}: AgendaLine): string {
  return total === 0 ? 'no known cluster' : total > clusters.length ? count(total, 'cluster') : clusters.join(', ')
}

/** Line describes one entry of the agenda: a start, an open run, a window or a freeze. */
export function Line({of}: {of: Listed}): JSX.Element {
  const {kind, ts, end_ts, name, times, reason, run} = of
  if (run) return <>The waiting {run.campaign ? 'campaign' : 'run'} <a href={'/runs/' + run.run_id}>{run.playbook}</a> can continue on {run.cluster}</>
  const end = end_ts && <Clock ts={end_ts} on={ts} />
  const often = times > 1 && `, ${times.toLocaleString('en')} times`
  const where = <span title={of.clusters && of.total > of.clusters.length ? of.clusters.join(', ') + ', …' : undefined}>{whereOf(of)}</span>
  const link = <a href={pathWith('/schedules', {[kind === 'start' ? 'schedule' : 'freeze']: name, collisions: query.value.get('collisions') ?? ''})}>{name}</a>
  if (kind === 'start')
    return (
      <>
        {link} starts {of.playbook} on {where}
        {often}
        {end && <> until {end}</>}
        <Collisions of={of.collisions} starts={times} />
      </>
    )
  return (
    <>
      {kind === 'window' ? <>Window open for {where}</> : <>Freeze {link} of {where}</>}
      {often}, {end ? <>until {end}</> : 'with no known end'}
      {reason && <span class="soft">: {reason}</span>}
    </>
  )
}
