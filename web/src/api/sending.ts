import {signal} from '@preact/signals'
import {call, Problem, problemFrom, readTimeout, writeTimeout} from './client'
import type {Status} from './types'

/** How long a write is repeated while no replica can carry it out. */
export const patience = 30_000

/** Sending carries out what a person has confirmed: once, however often it is sent, and only until they take it back. */
export class Sending {
  /** Why the last attempt failed, while another one follows. */
  readonly delay = signal('')
  /** True from the first attempt that was sent, until an answer says what became of it. */
  inDoubt = false

  private readonly key = crypto.randomUUID?.() ?? Array.from(crypto.getRandomValues(new Uint32Array(4)), (n) => n.toString(16)).join('-')
  private readonly stopping = new AbortController()

  /** stop ends the attempt that is under way, and allows no other. */
  stop(): void {
    this.stopping.abort()
  }

  /** write repeats a request while no replica can carry it out, or it is not known whether one has. path is below /api/v1. */
  write = async <T>(method: string, path: string, body?: unknown): Promise<T> => {
    const end = Date.now() + patience
    try {
      for (let pause = 200; ; pause = Math.min(2 * pause, 2000)) {
        try {
          return await this.attempt<T>(method, path, body)
        } catch (error) {
          const problem = problemFrom(error)
          if (!problem.passes || this.stopping.signal.aborted) throw problem
          this.delay.value = problem.message
          await new Promise((resolve) => setTimeout(resolve, pause))
          if (Date.now() > end) throw problem // after the pause: a laptop that wakes up sends nothing
        }
      }
    } finally {
      this.delay.value = ''
    }
  }

  /** attempt sends only if a leader is there. A browser cannot tell whether a request that failed has arrived, and a server that hangs would keep it for later. */
  private async attempt<T>(method: string, path: string, body: unknown): Promise<T> {
    const {signal: stop} = this.stopping
    const {leader} = await call<Status>('GET', '/api/v1/status', readTimeout, undefined, {}, stop)
    if (!leader) throw new Problem(503, 'no_leader', 'no replica leads at the moment')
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
