import {loggedOut, problemFrom, problemOf} from './client'
import type {Output} from './types'

export interface OutputQuery {
  run: string
  nodes: string[]
  /** Only this attempt. */
  action?: string
  lastStage?: boolean
  tail?: number
}

/** The server sends a heartbeat every 5 s. A stream counts as broken after this many milliseconds without data. */
const idleTimeout = 15_000

/** readOutput passes the messages of one stream to take as they arrive. It throws a Problem if the stream ends early. */
export async function readOutput(query: OutputQuery, cursors: string[], follow: boolean, stop: AbortSignal, take: (messages: Output[]) => void): Promise<void> {
  const given = new URLSearchParams([...query.nodes.map((node) => ['node', node]), ...cursors.map((cursor) => ['cursor', cursor])])
  for (const [name, value] of Object.entries({follow, action: query.action, last_stage: query.lastStage, tail: query.tail})) if (value) given.set(name, String(value))
  const broken = new AbortController()
  let watchdog = 0
  const watch = (): void => {
    clearTimeout(watchdog)
    watchdog = window.setTimeout(() => broken.abort(), idleTimeout)
  }
  try {
    watch()
    const answer = await fetch(`/api/v1/runs/${encodeURIComponent(query.run)}/output?${given}`, {signal: AbortSignal.any([stop, broken.signal]), cache: 'no-store'})
    if (!answer.ok) throw await problemOf(answer)
    const reader = answer.body!.pipeThrough(new TextDecoderStream()).getReader()
    for (let rest = ''; ; watch()) {
      const {value, done} = await reader.read()
      if (done || stop.aborted) throw new Error('the stream was interrupted')
      const events = (rest + value).split('\n\n')
      rest = events.pop()!
      take(events.filter((event) => event.startsWith('data: ')).map((event) => JSON.parse(event.slice('data: '.length))))
      if (events.some((event) => event.startsWith('event: end'))) {
        await reader.read() // drain the body, so that the connection can be reused
        return
      }
    }
  } catch (error) {
    const problem = problemFrom(error)
    if (problem.code === 'unauthenticated') loggedOut.value = true
    throw problem
  } finally {
    clearTimeout(watchdog)
    broken.abort()
  }
}

/** downloadPath returns the URL that downloads a node's output. If action is set, the download has only that attempt. */
export function downloadPath(run: string, node: string, action?: string): string {
  return `/api/v1/runs/${encodeURIComponent(run)}/nodes/${encodeURIComponent(node)}/output${action ? '?action=' + encodeURIComponent(action) : ''}`
}
