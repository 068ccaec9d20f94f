import {signal} from '@preact/signals'
import {useEffect, useMemo} from 'preact/hooks'
import {pathWith, problemFrom, read, type Problem, type Query} from '../api/client'
import type {List} from '../api/types'
import {onZoneChange} from './clock'
import {current, gone, isGone} from './freshness'
import type {Loaded} from './load'

const pageSize = 1000
/** The pause between two reads is at least this many times the duration of a read, so that a long list cannot overload the replica. */
const pauseFactor = 10

/** All reads every page of a list, so that the browser can search and sort the whole list. */
class All<T> implements Loaded<T[]> {
  value = signal<T[] | undefined>()
  problem = signal<Problem | undefined>()
  /** True until the first read is complete. Meanwhile, value holds only the first page. */
  partial = signal(true)
  private timer = 0
  private round = 0 // numbers the reads, so that responses to earlier reads can be dropped

  constructor(
    private path: string,
    private query: Query,
    private every: number,
  ) {}

  again = (): void => {
    if (isGone(this)) return
    clearTimeout(this.timer)
    void this.readAll(++this.round)
  }

  private async readAll(round: number): Promise<void> {
    const began = performance.now()
    let pause = this.every
    try {
      const items: T[] = []
      let cursor = ''
      do {
        const page = await read<List<T>>(this.path, {...this.query, limit: pageSize, cursor})
        if (round !== this.round) return
        items.push(...page.items)
        cursor = page.next_cursor
        if (cursor) this.value.value ??= [...items]
      } while (cursor)
      this.value.value = items
      this.partial.value = false
      this.problem.value = undefined
      const took = performance.now() - began
      pause = Math.max(this.every, pauseFactor * took)
      current(this, took, pause + 2 * took) // the first page was fetched when the read began
    } catch (error) {
      if (round !== this.round) return
      this.problem.value = problemFrom(error)
      if (this.problem.value.isTransient) pause = 1000
    }
    if (!document.hidden) this.timer = window.setTimeout(this.again, pause)
  }

  start(): () => void {
    const shown = (): void => {
      clearTimeout(this.timer)
      if (!document.hidden) this.again()
    }
    document.addEventListener('visibilitychange', shown)
    const unwatch = onZoneChange(this.again) // messages contain formatted times
    this.again()
    return () => {
      unwatch()
      document.removeEventListener('visibilitychange', shown)
      clearTimeout(this.timer)
      this.round++
      gone(this)
    }
  }
}

/** useAll reads a whole list now, and again while the page is visible. */
export function useAll<T>(path: string, query: Query = {}, every = 5000): All<T> {
  const all = useMemo(() => new All<T>(path, query, every), [pathWith(path, query)])
  useEffect(() => all.start(), [all])
  return all
}
