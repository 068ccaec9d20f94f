import {computed, signal} from '@preact/signals'
import {now} from './clock'

// Each data source of the screen reports when its data was last current, and when its next update is due.
// The screen counts as live while no update is overdue.

/** grace is the extra time that an update gets before it counts as overdue, because requests take time. */
const grace = 10_000

const sources = signal<ReadonlyMap<object, {at: number; due: number}>>(new Map())

/** ended holds the removed sources. A late response must not register such a source again, or it would stay overdue forever. */
const ended = new WeakSet<object>()

/** current records that a source is up to date. It takes the age of the data and the update interval, both in milliseconds. */
export function current(source: object, age = 0, every = 5000): void {
  if (ended.has(source)) return
  const at = Date.now() - age
  sources.value = new Map(sources.peek()).set(source, {at, due: at + every + grace})
}

/** gone forgets a source that is no longer shown. */
export function gone(source: object): void {
  ended.add(source)
  const rest = new Map(sources.peek())
  if (rest.delete(source)) sources.value = rest
}

export const isGone = (source: object): boolean => ended.has(source)

/** staleness is the age of the oldest overdue data. It is 0 if nothing is overdue, and undefined if nothing has been read yet. */
export const staleness = computed(() =>
  sources.value.size ? Math.max(...[...sources.value.values()].map(({at, due}) => (now.value > due ? now.value - at : 0))) : undefined,
)
