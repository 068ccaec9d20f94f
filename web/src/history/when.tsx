import type {JSX} from 'preact'
import {Ago, Time} from '../ui/time'

const day = 86_400_000

/** When shows a time in the last 24 hours as an age, and an older time as a date. */
export function When({ts}: {ts: string}): JSX.Element {
  return Date.now() - Date.parse(ts) < day ? <Ago ts={ts} /> : <Time ts={ts} />
}
