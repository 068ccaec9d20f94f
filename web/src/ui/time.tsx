import type {JSX} from 'preact'
import {now, utc} from '../data/clock'
import {stamp} from '../data/stamp'

const units: [number, string][] = [
  [86400, 'd'],
  [3600, 'h'],
  [60, 'min'],
  [1, 's'],
]

/** span is a duration in its two largest units: 2 h 5 min. */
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

/** Time is when something was; its title has it in UTC and in the browser's zone. */
export function Time({ts}: {ts: string | number | undefined}): JSX.Element | null {
  if (!ts) return null
  return (
    <time dateTime={new Date(ts).toISOString()} title={both(ts)}>
      {stamp(ts, utc.value)}
    </time>
  )
}

/** age is a duration as exact as an age has to be: 23 min, 2 h 5 min. */
export const age = (ms: number): string => span(ms < 60_000 ? ms : Math.floor(ms / 60_000) * 60_000)

/** Ago is how long ago something was, or in how long it will be. */
export function Ago({ts}: {ts: string | number | undefined}): JSX.Element | null {
  if (!ts) return null
  const past = now.value - new Date(ts).getTime()
  return (
    <time dateTime={new Date(ts).toISOString()} title={both(ts)}>
      {past < -1000 ? 'in ' + age(-past) : age(past) + ' ago'}
    </time>
  )
}

/** Lasting is how long something took, or has taken so far. */
export function Lasting({from, to}: {from: string | undefined; to: string | undefined}): JSX.Element | null {
  if (!from) return null
  return <span>{span((to ? new Date(to).getTime() : now.value) - new Date(from).getTime())}</span>
}
