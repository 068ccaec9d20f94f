import type {JSX} from 'preact'
import {read} from '../api/client'
import type {Collision, ExplainedCron} from '../api/types'
import {utc} from '../data/clock'
import {useLoaded} from '../data/load'
import {capital} from '../data/runs'
import {stamp} from '../data/stamp'
import {LinkedText} from '../ui/linked_text'
import {Sign} from '../ui/state'
import {Ago} from '../ui/time'

/** shownZone is the time zone in which the page shows times. */
export const shownZone = (): string => (utc.value ? 'UTC' : Intl.DateTimeFormat().resolvedOptions().timeZone)

/** Clock shows a date and a time to the minute. It omits the date if `ts` and `on` fall on the same day. */
export function Clock({ts, on}: {ts: string; on?: string}): JSX.Element {
  const timeZone = shownZone()
  const year = Math.abs(Date.parse(ts) - Date.now()) > 180 * 86_400_000 ? 'numeric' : undefined
  const day = (ts: string): string => new Date(ts).toLocaleDateString('en-GB', {timeZone, weekday: 'short', day: 'numeric', month: 'short', year})
  return (
    <time class="clock" dateTime={ts}>
      {!(on && (on === ts || day(on) === day(ts))) && day(ts) + ' '}
      {new Date(ts).toLocaleTimeString('en-GB', {timeZone, timeStyle: 'short'})}
    </time>
  )
}

interface Times {
  cron?: string
  time_zone?: string
  for?: string
}

/** useExplained asks the server to describe a cron expression. It returns undefined if the expression is invalid. */
export function useExplained({cron, time_zone, for: length}: Times, every: number): ExplainedCron | undefined {
  const query = {cron, time_zone, for: length}
  return useLoaded(JSON.stringify(query), () => read<ExplainedCron>('/cron', query), every).value.value
}

/** Cron describes a schedule's times in words. If the server has no description, it shows the cron expression. */
export function Cron({cron, at, time_zone = 'UTC', words}: Times & {at?: string; words: string | undefined}): JSX.Element {
  if (at)
    return (
      <>
        Once, on <Clock ts={at} />
      </>
    )
  return words ? (
    <span title={cron}>{capital(words)}</span>
  ) : (
    <>
      <code>{cron}</code> {time_zone}
    </>
  )
}

/** Window describes a window in words. With opening, it also says when the window next opens or closes. */
export function Window({of, opening}: {of: Times; opening?: boolean}): JSX.Element {
  const {words, for: length = of.for, next_ts, closes_ts} = useExplained(of, opening ? 30_000 : 0) ?? {}
  return (
    <div>
      <Cron {...of} words={words} />, for {length}
      {opening && (closes_ts || next_ts) && (
        <>
          ; {closes_ts ? 'open now, closes' : 'opens'} <Ago ts={closes_ts ?? next_ts} />
        </>
      )}
    </div>
  )
}

/** collisionState returns the state whose colour and icon represent the collisions. The first collision in the list is the worst. */
export const collisionState = (collisions: Collision[]): string => (collisions[0]?.outcome === 'skipped' ? 'FAILED' : 'BACKOFF')

/** Collisions explains why scheduled starts will be delayed or skipped. `starts` is the number of starts that the entry covers. */
export function Collisions({of = [], starts = 1}: {of: Collision[] | undefined; starts?: number}): JSX.Element {
  return (
    <>
      {of.map((one) => {
        const [before, after] = one.until_ts ? one.message.split(stamp(one.until_ts, utc.value)) : [one.message]
        return (
          <span key={one.message} class={'collision ' + (one.outcome === 'skipped' ? 'bad' : 'warn')}>
            <Sign state={collisionState([one])} />
            <span>
              {starts > 1 && <b>{`${one.starts.toLocaleString('en')} of ${starts.toLocaleString('en')}${one.starts > 1 ? ', the first' : ''}: `}</b>}
              <LinkedText text={starts > 1 ? before : capital(before!)} />
              {after !== undefined && <Clock ts={one.until_ts!} />}
              {after}.
            </span>
          </span>
        )
      })}
    </>
  )
}
