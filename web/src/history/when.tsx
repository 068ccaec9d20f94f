import type {JSX} from 'preact'
import {Ago, Time} from '../ui/time'

const day = 86_400_000

/** When is an age within the last day, and a date before that. */
export function When({ts}: {ts: string}): JSX.Element {
  return Date.now() - Date.parse(ts) < day ? <Ago ts={ts} /> : <Time ts={ts} />
}
