import {signal} from '@preact/signals'
import {problemFrom, type Problem} from '../api/client'
import {readOutput, type OutputQuery} from '../api/output'
import type {Output} from '../api/types'
import {streamPlace} from '../data/stream_place'
import {Log} from './log'

/** How often output is asked for while other streams of the browser have all places. */
const lookEvery = 1500
const firstPause = 200
const maxPause = 3000

/** NodeOutput is what has arrived of one node. */
export class NodeOutput {
  readonly log = new Log()
  /** Grows when anything here has changed, once for each frame at most. */
  readonly changes = signal(0)
  cursor = ''
  /** Why the output of the last attempt cannot be read. */
  warning = ''
  /** The last attempt has ended. */
  ended = false
  private frame = 0

  /** named: each attempt has a heading, and a line about its failure. */
  constructor(private named: boolean) {}

  take({type, cursor, attempt, stream, text, note}: Output): void {
    const {log, named} = this
    this.cursor = cursor
    this.ended = type === 'end'
    this.warning = (type !== 'gap' && note?.message) || ''
    if (type === 'text') log.append(stream === 'stderr' ? 'stderr' : 'stdout', text ?? '')
    if (type === 'begin' && attempt && named) log.line('heading', `${attempt.stage}${attempt.pass === 'rollback' ? ' (rollback)' : ''} / ${attempt.step}, attempt ${attempt.attempt}`)
    if (type === 'gap' && note) log.line('remark', note.message ?? note.code)
    if (type === 'end' && note && log.blocks.length > 0) log.line('remark', 'only the end that the run has stored follows')
    if (type === 'end' && attempt) {
      log.append('stdout', attempt.stdout_tail ?? '')
      log.endLine()
      log.append('stderr', attempt.stderr_tail ?? '')
      if (named && attempt.error) log.line('remark', `${attempt.state.toLowerCase()}: ${attempt.error.message}`)
    }
    this.frame ||= requestAnimationFrame(() => {
      this.frame = 0
      this.changes.value++
    })
  }
}

/** Feed reads the output of some nodes over one connection, and continues where that breaks. Hidden tabs read nothing. */
export class Feed {
  readonly problem = signal<Problem | undefined>()
  /** The server has answered. */
  readonly begun = signal(false)
  private reading: AbortController | undefined

  /** outputs are those of the nodes of the query, in their order. */
  constructor(
    private query: OutputQuery,
    private outputs: NodeOutput[],
  ) {}

  /** start reads what there is, and with follow what comes. It returns what stops it. */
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
      const leave = follow ? await streamPlace() : undefined
      try {
        await readOutput(this.query, this.outputs.map((output) => output.cursor).filter(Boolean), Boolean(leave), stop, (messages) => {
          for (const message of messages) this.outputs[this.query.nodes.indexOf(message.node)]?.take(message)
          this.begun.value = true
          this.problem.value = undefined
          pause = firstPause
        })
        if (!follow || leave) return
        pause = lookEvery
      } catch (error) {
        if (stop.aborted) return
        const problem = (this.problem.value = problemFrom(error))
        if (!mayPass(problem)) return
        pause = Math.min(2 * pause, maxPause)
      } finally {
        leave?.()
      }
    }
  }
}

/** mayPass is true for the problems after which a feed connects again. A proxy answers 502 or 504 for a replica that restarts. */
export function mayPass(problem: Problem): boolean {
  return problem.passes || problem.status > 500
}
