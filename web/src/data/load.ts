import {signal, type ReadonlySignal, type Signal} from '@preact/signals'
import {useEffect, useMemo, useRef} from 'preact/hooks'
import {problemFrom, type Problem} from '../api/client'
import {onZoneChange} from './clock'
import {current, gone, isGone} from './freshness'

export interface Loaded<T> {
  value: ReadonlySignal<T | undefined>
  /** Why the last attempt failed. What was read before stays. */
  problem: ReadonlySignal<Problem | undefined>
  again: () => void
}

class Poll<T> implements Loaded<T> {
  value: Signal<T | undefined> = signal()
  problem: Signal<Problem | undefined> = signal()
  private timer = 0
  private round = 0 // of the latest read: answers of earlier ones are dropped
  private failures = 0

  constructor(
    private get: () => Promise<T>,
    private every: number,
  ) {}

  again = (): void => {
    if (isGone(this)) return
    clearTimeout(this.timer)
    const round = ++this.round
    this.get().then(
      (value) => round === this.round && this.done(value),
      (error) => round === this.round && this.failed(problemFrom(error)),
    )
  }

  private done(value: T): void {
    this.value.value = value
    this.problem.value = undefined
    this.failures = 0
    if (this.every > 0) current(this, 0, this.every) // what is read once is shown with its time, or never changes
    this.next(this.every)
  }

  private failed(problem: Problem): void {
    this.problem.value = problem
    if (problem.passes) this.next(Math.min(500 * 2 ** this.failures++, 5000))
    else this.next(this.every)
  }

  private next(pause: number): void {
    if (pause > 0 && !document.hidden) this.timer = window.setTimeout(this.again, pause)
  }

  start(): () => void {
    const shown = (): void => {
      clearTimeout(this.timer)
      if (!document.hidden) this.again()
    }
    document.addEventListener('visibilitychange', shown)
    const unwatch = onZoneChange(this.again) // sentences have times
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

/** useLoaded reads something now, and again every so many milliseconds while the page is visible; 0: until it has succeeded once. what says what is read. */
export function useLoaded<T>(what: string, get: () => Promise<T>, every: number): Loaded<T> {
  const poll = useMemo(() => new Poll(get, every), [what])
  useEffect(() => poll.start(), [poll])
  return poll
}

/** useLast is a value, and while there is none, the last one: what is shown stays until the next one is read. */
export function useLast<T>(value: T | undefined): T | undefined {
  const last = useRef(value)
  last.current = value ?? last.current
  return last.current
}
