import {signal} from '@preact/signals'
import {loggedOut, problemFrom, read, type Problem} from '../api/client'
import type {Grid, Run} from '../api/types'
import {onZoneChange, utc} from './clock'
import {current, gone} from './freshness'
import {bytesOf, RunNodes, type Legend} from './nodes'
import {isFinal} from './runs'
import {restamp} from './stamp'
import {recordLeader} from './status'
import {acquireStreamSlot} from './stream_slot'

/** The server sends a heartbeat every 5 s. A stream counts as broken after this many milliseconds without data. */
const idleTimeout = 12_000
/** How often to poll a run that has ended or has no stream, in milliseconds. */
const pollInterval = 3000
const firstPause = 100
const maxPause = 1500

interface Snapshot {
  run: Run
  grid: string
  legend: Legend[]
  states: string
}

interface Beat {
  /** term and leader are absent while there is no leader. */
  term?: number
  leader?: string
  ts: string
  /** The stream has delivered every change up to this time. */
  complete_ts?: string
}

/** Live follows a run and the states of all its nodes over a stream. It keeps reconnecting until it is stopped. */
export class Live {
  readonly run = signal<Run | undefined>()
  readonly nodes = signal<RunNodes | undefined>()
  /** Incremented whenever the states of nodes change. */
  readonly changes = signal(0)
  readonly problem = signal<Problem | undefined>()

  private names: Promise<Grid> | undefined
  private source: EventSource | undefined
  private releaseSlot: (() => void) | undefined
  private timer = 0
  private watchdog = 0
  private pause = firstPause
  private stopped = false
  private queue: Promise<void> = Promise.resolve() // processes messages in order

  constructor(private id: string) {}

  start(): () => void {
    document.addEventListener('visibilitychange', this.visibility)
    const unwatch = onZoneChange(this.visibility) // the run's messages contain formatted times
    this.connect()
    return () => {
      this.stopped = true
      unwatch()
      document.removeEventListener('visibilitychange', this.visibility)
      this.close()
      gone(this)
    }
  }

  /** refresh fetches the run with a plain request. It is called after a command, and while there is no stream. */
  refresh = async (): Promise<void> => {
    try {
      const run = await read<Run>('/runs/' + encodeURIComponent(this.id))
      if (!this.run.peek() || run.seq >= this.run.peek()!.seq) this.run.value = run
      this.problem.value = undefined
      current(this)
    } catch (error) {
      this.problem.value = problemFrom(error)
    }
  }

  private visibility = (): void => {
    this.close()
    if (!document.hidden) this.connect()
  }

  private close(): void {
    this.source?.close()
    this.source = undefined
    this.releaseSlot?.()
    this.releaseSlot = undefined
    clearTimeout(this.timer)
    clearTimeout(this.watchdog)
  }

  private connect(): void {
    if (this.stopped || document.hidden || this.source) return
    const slot = acquireStreamSlot() // not awaited, so that the first snapshot is not delayed
    this.releaseSlot = () => void slot.then((release) => release?.())
    if (!this.nodes.peek()) this.names = this.readNames() // in parallel with opening the stream
    const source = new EventSource(`/api/v1/runs/${encodeURIComponent(this.id)}/live`)
    this.source = source
    this.watch()
    const on = (type: string, take: (data: any) => void | Promise<void>): void =>
      source.addEventListener(type, (event) => {
        this.queue = this.queue.then(async () => {
          if (this.source !== source) return
          this.watch()
          try {
            await take(restamp(JSON.parse(event.data), utc.peek()))
          } catch {
            this.retry()
          }
        })
      })
    on('snapshot', async (data: Snapshot) => {
      const closeWithoutSlot = async (): Promise<void> => {
        if (!(await slot) && this.source === source) this.retry(pollInterval) // no free slot; close now, because readNames may need this connection
      }
      await Promise.all([this.takeSnapshot(data), closeWithoutSlot()])
      this.pause = firstPause
    })
    on('delta', (data: {run?: Run; changes: [number, number][]}) => {
      if (data.run) this.run.value = data.run
      const places = this.nodes.peek()?.apply(data.changes) ?? []
      if (places.length) this.changes.value++
      current(this)
    })
    on('beat', (data: Beat) => {
      recordLeader(data.term, data.leader)
      current(this, data.complete_ts ? Date.parse(data.ts) - Date.parse(data.complete_ts) : 0)
    })
    on('end', () => this.retry(pollInterval, true))
    source.onerror = () => {
      if (this.source === source) void this.failed()
    }
  }

  private readNames(): Promise<Grid> {
    const names = read<Grid>(`/runs/${encodeURIComponent(this.id)}/grid`)
    names.catch(() => {}) // takeSnapshot still gets the error when it awaits the names
    return names
  }

  private async takeSnapshot(data: Snapshot): Promise<void> {
    let names = this.nodes.peek()
    if (names?.revision !== data.grid) {
      let grid = await this.names
      if (grid?.revision !== data.grid) grid = await this.readNames()
      if (grid.revision !== data.grid) return this.retry() // nodes have appeared meanwhile
      names = new RunNodes(grid.revision, grid.nodes, [], new Uint8Array())
    }
    this.run.value = data.run
    this.problem.value = undefined
    this.nodes.value = new RunNodes(data.grid, names.names, data.legend, bytesOf(data.states))
    this.changes.value++
    current(this)
  }

  private watch(): void {
    clearTimeout(this.watchdog)
    this.watchdog = window.setTimeout(() => void this.failed(), idleTimeout)
  }

  /** failed schedules a reconnect, and fetches the run meanwhile. Unlike the stream, that request reveals the cause of the failure. */
  private async failed(): Promise<void> {
    this.retry(this.pause)
    this.pause = Math.min(2 * this.pause, maxPause)
    await this.refresh()
    const status = this.problem.peek()?.status
    if (loggedOut.peek() || status === 404 || status === 403) this.close()
  }

  /** retry reconnects after a pause. If the run has ended, retry polls instead, and reconnects only when the run is active again. */
  private retry(pause = firstPause, ended = false): void {
    this.close()
    if (this.stopped || document.hidden) return
    this.timer = window.setTimeout(async () => {
      if (ended) {
        await this.refresh()
        if (!this.run.peek() || isFinal(this.run.peek()!)) return this.retry(pollInterval, true)
      }
      this.connect()
    }, pause)
  }
}
