import {signal} from '@preact/signals'
import {useEffect, useMemo} from 'preact/hooks'
import {read} from '../api/client'
import type {Batch, Column, Plan, Run, Stage, StageGrid} from '../api/types'
import {useLast} from '../data/load'
import {RunNodes} from '../data/nodes'
import {hasBegun, keyOf, standsStill} from './figures'
import {plannedBatches} from './plan'

/** outside is the state byte of a node that the stage does not target. */
export const outside = 254

export function readStageGrid(run: Run, {name, pass, pass_number}: Stage): Promise<StageGrid> {
  return read<StageGrid>(`/runs/${run.id}/grid/${encodeURIComponent(name)}`, {pass, pass_number})
}

/** View is all nodes of a run, with their states in one stage or in the whole run. Its states change in place. */
export interface View {
  nodes: RunNodes
  batches?: Column<Batch> | undefined
}

/**
 * Tracker tracks the state of each node within a stage that has begun.
 * The live stream reports only each node's state in the whole run.
 * Tracker therefore fetches the stage's states once, and infers later changes from the stream.
 * It fetches them again whenever its counts differ from the stage's counts.
 */
class Tracker {
  /** Incremented when a read ends, and again when the next read may begin. */
  readonly news = signal(0)
  states: Uint8Array | undefined
  batches: Column<Batch> | undefined
  /** The run-wide states that have already been processed. */
  private seen = new Uint8Array()
  /** The stage's signature and batch number at the last read. */
  private readFor = ''
  private readBatch = -1
  private latest!: {run: Run; stage: Stage; all: RunNodes}
  private busy = false
  private timer = 0
  private stopped = false

  stop = (): void => {
    this.stopped = true
    clearTimeout(this.timer)
  }

  follow(run: Run, stage: Stage, all: RunNodes, wantsBatches: boolean): void {
    this.latest = {run, stage, all}
    const [pending, running, waiting, done] = ['PENDING', 'RUNNING', 'WAITING', 'DONE'].map((state) => byteOf(all, state))
    if (!this.states && stage === run.stages[0] && stage.state === 'RUNNING' && stage.total === all.names.length) {
      this.states = all.states.map((state) => (state === waiting ? done! : state))
      this.seen = all.states.slice()
    }
    const {states, seen} = this
    for (let i = 0; states && stage.state === 'RUNNING' && i < states.length; i++) {
      const now = all.states[i]!
      if (now === seen[i]) continue
      const passed = now === waiting && (seen[i] === running || seen[i] === pending)
      if (states[i] === pending || states[i] === running) states[i] = passed ? done! : now === waiting ? pending! : now
      seen[i] = now
    }
    const counts = states && new RunNodes('', all.names, all.legend, states).counts()
    const differs = !counts || Object.entries(stage.counts ?? {}).some(([state, n]) => (counts[state] ?? 0) !== n)
    if ((differs && this.readFor !== signatureOf(stage)) || (wantsBatches && this.readBatch !== stage.batch)) void this.read()
  }

  private async read(): Promise<void> {
    if (this.busy || this.stopped) return
    this.busy = true
    const {run, stage, all} = this.latest
    const seen = all.states.slice()
    const grid = await readStageGrid(run, stage).catch(() => undefined)
    const usable = grid?.revision === all.revision
    if (usable) {
      const bytes = grid.states.values.map((state) => byteOf(all, state))
      this.states = Uint8Array.from(grid.states.of, (at) => bytes[at] ?? outside)
      this.seen = seen
      this.batches = grid.batches
      if (grid.seq >= run.seq) [this.readFor, this.readBatch] = [signatureOf(stage), stage.batch]
      this.news.value++
    }
    if (this.stopped) return
    this.timer = window.setTimeout(() => {
      this.busy = false
      this.news.value++
    }, usable ? Math.min(5000, Math.max(250, all.names.length / 10)) : 2000)
  }
}

const signatureOf = (stage: Stage): string => JSON.stringify([stage.state, stage.counts])

function byteOf({legend}: RunNodes, state: string): number {
  const at = legend.findIndex((one) => one.state === state)
  return at < 0 ? 255 : at
}

/**
 * useView returns the node states of a stage, or of the whole run if stage is undefined.
 * It keeps the previous view while a new view loads.
 */
export function useView(run: Run, all: RunNodes, stage: Stage | undefined, plan: Plan | undefined, wantsBatches: boolean): View | undefined {
  const key = stage && keyOf(stage)
  const begun = stage && hasBegun(stage)
  const tracker = useMemo(() => new Tracker(), [key, all.revision])
  useEffect(() => tracker.stop, [tracker])
  void tracker.news.value // subscribes the caller
  if (begun) tracker.follow(run, stage, all, wantsBatches)
  const paused = standsStill(run)
  const view = useMemo((): View | undefined => {
    if (!stage) return {nodes: all}
    const legend = all.legend.map((one) => (paused && one.state === 'RUNNING' ? {...one, state: 'PAUSED'} : one))
    const states = begun ? tracker.states : plannedStates(all, plan, stage)
    return states && {nodes: new RunNodes(all.revision, all.names, legend, states), batches: tracker.batches}
  }, [tracker, tracker.states, begun, paused, stage ? undefined : all, begun ? undefined : plan])
  return useLast(view)
}

function plannedStates(all: RunNodes, plan: Plan | undefined, stage: Stage): Uint8Array {
  const planned = new Set(plannedBatches(plan, stage).flatMap(({names}) => names))
  const pending = byteOf(all, 'PENDING')
  return Uint8Array.from(all.names, (name) => (planned.has(name) ? pending : outside))
}
