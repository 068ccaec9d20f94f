import {signal, type ReadonlySignal, type Signal} from '@preact/signals'
import {useEffect, useMemo, useRef} from 'preact/hooks'
import {problemFrom, type Problem} from '../api/client'
import {onZoneChange} from './clock'
import {current, gone, isGone} from './freshness'

export interface Loaded<T> {
  value: ReadonlySignal<T | undefined>
  /** Why the last attempt failed. A failure does not clear value. */
  problem: ReadonlySignal<Problem | undefined>
  again: () => void
}

class Poll<T> implements Loaded<T> {
  value: Signal<T | undefined> = signal()
  problem: Signal<Problem | undefined> = signal()
  private timer = 0
  private round = 0 // numbers the reads, so that responses to earlier reads can be dropped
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
    if (this.every > 0) current(this, 0, this.every) // data that is read only once is immutable, or is shown with its timestamp
    this.next(this.every)
  }

  private failed(problem: Problem): void {
    this.problem.value = problem
    if (problem.isTransient) this.next(Math.min(500 * 2 ** this.failures++, 5000))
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

/**
 * useLoaded calls get now, and then polls while the page is visible. `every` is the interval in milliseconds.
 * With an interval of 0, polling stops after the first success. Loading starts over when the key `what` changes.
 */
export function useLoaded<T>(what: string, get: () => Promise<T>, every: number): Loaded<T> {
  const poll = useMemo(() => new Poll(get, every), [what])
  useEffect(() => poll.start(), [poll])
  return poll
}

/** useLast returns the most recent value that was not undefined. The screen can then keep its old data while new data loads. */
export function useLast<T>(value: T | undefined): T | undefined {
  const last = useRef(value)
  last.current = value ?? last.current
  return last.current
}
