import {computed, signal} from '@preact/signals'
import {now} from './clock'

// Each source of what is on the screen says when it was last known to be current, and when it will say so again.
// The screen is live while no source is late.

/** grace is how late a source may be: requests take time. */
const grace = 10_000

const sources = signal<ReadonlyMap<object, {at: number; due: number}>>(new Map())

/** Answers may still come for a source that is gone. It would be late for ever. */
const ended = new WeakSet<object>()

/** current records that what a source shows was current age milliseconds ago, and is renewed after every milliseconds. */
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

/** staleness is the age of the oldest source that is late, 0 if none is, and undefined if nothing was read yet. */
export const staleness = computed(() =>
  sources.value.size ? Math.max(...[...sources.value.values()].map(({at, due}) => (now.value > due ? now.value - at : 0))) : undefined,
)
