import type {JSX} from 'preact'
import {now, utc} from '../data/clock'
import {stamp} from '../data/stamp'

const units: [number, string][] = [
  [86400, 'd'],
  [3600, 'h'],
  [60, 'min'],
  [1, 's'],
]

/** span formats a duration in its two largest units, such as "2 h 5 min". */
export function span(ms: number): string {
  let seconds = Math.max(0, Math.round(ms / 1000))
  const parts: string[] = []
  for (const [size, name] of units) {
    if (seconds >= size || (parts.length === 0 && size === 1)) {
      parts.push(`${Math.floor(seconds / size)} ${name}`)
      seconds %= size
    } else if (parts.length) break
    if (parts.length === 2) break
  }
  return parts.join(' ')
}

const both = (ts: string | number): string => `${stamp(ts, true, true)}\n${stamp(ts, false, true)}`

/** Time shows a timestamp. The tooltip gives it both in UTC and in the browser's time zone. */
export function Time({ts}: {ts: string | number | undefined}): JSX.Element | null {
  if (!ts) return null
  return (
    <time dateTime={new Date(ts).toISOString()} title={both(ts)}>
      {stamp(ts, utc.value)}
    </time>
  )
}

/** age formats a duration. From one minute on it drops the seconds, as in "23 min" or "2 h 5 min". */
export const age = (ms: number): string => span(ms < 60_000 ? ms : Math.floor(ms / 60_000) * 60_000)

/** Ago shows a relative time, such as "5 min ago" or "in 2 h". */
export function Ago({ts}: {ts: string | number | undefined}): JSX.Element | null {
  if (!ts) return null
  const past = now.value - new Date(ts).getTime()
  return (
    <time dateTime={new Date(ts).toISOString()} title={both(ts)}>
      {past < -1000 ? 'in ' + age(-past) : age(past) + ' ago'}
    </time>
  )
}

/** Lasting is how long something took, or has taken so far. A rough length drops the seconds, like an age. */
export function Lasting({from, to, rough}: {from: string | undefined; to: string | undefined; rough?: boolean}): JSX.Element | null {
  if (!from) return null
  return <span>{(rough ? age : span)((to ? new Date(to).getTime() : now.value) - new Date(from).getTime())}</span>
}
