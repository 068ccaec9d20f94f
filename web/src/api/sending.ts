import {signal} from '@preact/signals'
import {call, Problem, problemFrom, readTimeout, writeTimeout} from './client'
import type {Status} from './types'

/** How long a write is retried while no replica can handle it, in milliseconds. */
export const retryTimeout = 30_000

/**
 * Sending sends a command that the user has confirmed. It retries until the user cancels or retryTimeout passes.
 * All attempts share an idempotency key, so the command takes effect at most once.
 */
export class Sending {
  /** The error of the last attempt. It is empty unless the write is being retried. */
  readonly delay = signal('')
  /** True if a request was sent, and no response has said whether it took effect. */
  inDoubt = false

  private readonly key = crypto.randomUUID?.() ?? Array.from(crypto.getRandomValues(new Uint32Array(4)), (n) => n.toString(16)).join('-')
  private readonly stopping = new AbortController()

  /** stop aborts the request in flight, and prevents further attempts. */
  stop(): void {
    this.stopping.abort()
  }

  /** write sends a request, and retries it after transient errors, including a lost response. The path is relative to /api/v1. */
  write = async <T>(method: string, path: string, body?: unknown): Promise<T> => {
    const end = Date.now() + retryTimeout
    try {
      for (let pause = 200; ; pause = Math.min(2 * pause, 2000)) {
        try {
          return await this.attempt<T>(method, path, body)
        } catch (error) {
          const problem = problemFrom(error)
          if (!problem.isTransient || this.stopping.signal.aborted) throw problem
          this.delay.value = problem.message
          await new Promise((resolve) => setTimeout(resolve, pause))
          if (Date.now() > end) throw problem // checked after the pause, so that a laptop sends nothing when it wakes from sleep
        }
      }
    } finally {
      this.delay.value = ''
    }
  }

  /**
   * attempt checks that there is a leader before it sends the request.
   * A browser cannot tell whether a failed request has arrived, and a hung server could execute the request much later.
   */
  private async attempt<T>(method: string, path: string, body: unknown): Promise<T> {
    const {signal: stop} = this.stopping
    const {leader} = await call<Status>('GET', '/api/v1/status', readTimeout, undefined, {}, stop)
    if (!leader) throw new Problem(503, 'no_leader', 'there is no leader at the moment')
    const doubtBefore = this.inDoubt
    this.inDoubt = true
    try {
      const answer = await call<T>(method, '/api/v1' + path, writeTimeout, body, {'Idempotency-Key': this.key}, stop)
      this.inDoubt = false
      return answer
    } catch (error) {
      const {status} = problemFrom(error)
      if (status >= 400 && status < 500) this.inDoubt = doubtBefore // only this attempt was refused
      throw error
    }
  }
}
