import {signal} from '@preact/signals'
import {problemFrom, type Problem} from '../api/client'
import {readOutput, type OutputQuery} from '../api/output'
import type {Output} from '../api/types'
import {acquireStreamSlot} from '../data/stream_slot'
import {Log} from './log'

/** How often to poll for output while all stream slots are taken, in milliseconds. */
const pollInterval = 1500
const firstPause = 200
const maxPause = 3000

/** NodeOutput holds the output received from one node. */
export class NodeOutput {
  readonly log = new Log()
  /** Incremented after any change, at most once per animation frame. */
  readonly changes = signal(0)
  cursor = ''
  /** Why the output of the last attempt cannot be read. */
  warning = ''
  /** The last attempt has ended. */
  ended = false
  private frame = 0

  /** If named is true, each attempt gets a heading, and a failed attempt also gets a line with its error. */
  constructor(private named: boolean) {}

  take({type, cursor, attempt, stream, text, note}: Output): void {
    const {log, named} = this
    this.cursor = cursor
    this.ended = type === 'end'
    this.warning = (type !== 'gap' && note?.message) || ''
    if (type === 'text') log.append(stream === 'stderr' ? 'stderr' : 'stdout', text ?? '')
    if (type === 'begin' && attempt && named) log.line('heading', `${attempt.stage}${attempt.pass === 'rollback' ? ' (rollback)' : ''} / ${attempt.step}, attempt ${attempt.attempt}`)
    if (type === 'gap' && note) log.line('remark', note.message ?? note.code)
    if (type === 'end' && note && log.blocks.length > 0) log.line('remark', 'only the stored end of the output follows')
    if (type === 'end' && attempt) {
      log.append('stdout', attempt.stdout_tail ?? '')
      log.endLine()
      log.append('stderr', attempt.stderr_tail ?? '')
      if (named && attempt.error) log.line('remark', `${attempt.error.code === 'postponed' ? 'postponed' : attempt.state.toLowerCase()}: ${attempt.error.message}`)
    }
    this.frame ||= requestAnimationFrame(() => {
      this.frame = 0
      this.changes.value++
    })
  }
}

/** Feed reads the output of several nodes over one connection, and resumes after a disconnect. It pauses while the tab is hidden. */
export class Feed {
  readonly problem = signal<Problem | undefined>()
  /** The server has answered. */
  readonly begun = signal(false)
  private reading: AbortController | undefined

  /** outputs must have one entry for each node of the query, in the same order. */
  constructor(
    private query: OutputQuery,
    private outputs: NodeOutput[],
  ) {}

  /** start reads the existing output. With follow, it keeps reading new output. It returns a function that stops the feed. */
  start(follow: boolean): () => void {
    const restart = (): void => {
      this.reading?.abort()
      if (!document.hidden) void this.read(follow, (this.reading = new AbortController()).signal)
    }
    document.addEventListener('visibilitychange', restart)
    restart()
    return () => {
      document.removeEventListener('visibilitychange', restart)
      this.reading?.abort()
    }
  }

  private async read(follow: boolean, stop: AbortSignal): Promise<void> {
    for (let pause = firstPause; !stop.aborted; await new Promise((resolve) => setTimeout(resolve, pause))) {
      const release = follow ? await acquireStreamSlot() : undefined
      try {
        await readOutput(this.query, this.outputs.map((output) => output.cursor).filter(Boolean), Boolean(release), stop, (messages) => {
          for (const message of messages) this.outputs[this.query.nodes.indexOf(message.node)]?.take(message)
          this.begun.value = true
          this.problem.value = undefined
          pause = firstPause
        })
        if (!follow || release) return
        pause = pollInterval
      } catch (error) {
        if (stop.aborted) return
        const problem = (this.problem.value = problemFrom(error))
        if (!shouldReconnect(problem)) return
        pause = Math.min(2 * pause, maxPause)
      } finally {
        release?.()
      }
    }
  }
}

/** shouldReconnect reports whether a problem may be temporary. A proxy returns 502 or 504 while a replica restarts. */
export function shouldReconnect(problem: Problem): boolean {
  return problem.isTransient || problem.status > 500
}
