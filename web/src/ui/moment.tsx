import type {JSX} from 'preact'
import {utc} from '../data/clock'

interface Props {
  name: string
  /** A UTC timestamp in the API's format, or '' if the field is empty. */
  value: string
  set: (value: string) => void
}

const minute = 60_000

/** Moment is a field for a time, in the zone in which the page shows times. */
export function Moment({name, value, set}: Props): JSX.Element {
  const shift = (ms: number): number => (utc.value ? 0 : new Date(ms).getTimezoneOffset() * minute)
  const at = Date.parse(value)
  return (
    <label>
      {name}
      <input
        type="datetime-local"
        title={utc.value ? 'in UTC' : 'in the time zone of this browser'}
        value={Number.isNaN(at) ? '' : new Date(at - shift(at)).toISOString().slice(0, 16)}
        onChange={(event) => set(event.currentTarget.value && new Date(event.currentTarget.value + (utc.value ? 'Z' : '')).toISOString())}
      />
    </label>
  )
}
