// Computes and describes the progress of a stage.

import type {Counts, Run, Stage, StageSpec} from '../api/types'

type Named = Pick<Stage, 'name' | 'pass'> & {pass_number?: number}

/** keyOf identifies a stage and its pass in the URL. */
export function keyOf({name, pass, pass_number = 1}: Named): string {
  return pass === 'main' ? name : `${name}/${pass}/${pass_number}`
}

export function nameOf({name, pass, pass_number = 1}: Named): string {
  return pass === 'main' ? name : pass === 'cleanup' || pass === 'rollback' ? `${name} (${pass})` : `${name} (${pass} ${pass_number})`
}

/** hasBegun tells whether the stage has chosen its nodes. */
export const hasBegun = (stage: Stage): boolean => Boolean(stage.start_ts) || stage.state === 'RUNNING'

export const awaitsApproval = (stage: Stage): boolean => stage.waiting?.for === 'approval'

/**
 * shownActivity renames WAITING to STALLED for a blocked run or cluster, which gets a warning colour.
 * The server also uses WAITING for a node between two stages, which is normal.
 */
export const shownActivity = (activity: string): string => ({WAITING: 'STALLED', HOLDING: 'HELD'})[activity] ?? activity

/** hasAlarm reports whether an open run has an alarm because writes are down. */
export const hasAlarm = (run: Run): boolean => !run.end_ts && Boolean(run.writes?.shards.some(({alarm}) => alarm))

/** shownState returns the state to display for a run. It prefers the activity that the server reports. */
export function shownState(run: Run): string {
  if (run.hold?.state === 'RELEASED' && !run.activity && (run.state === 'RUNNING' || run.state === 'DONE')) return 'RELEASED'
  return run.state === 'PENDING' ? 'QUEUED' : shownActivity(run.activity ?? run.state)
}

/** listedState returns the state to display in a list, which has no room for a banner about writes. */
export const listedState = (run: Run): string => (hasAlarm(run) ? 'WRITES_DOWN' : shownState(run))

/** retryOf returns the latest retry of a stage, if a retry has begun. */
export const retryOf = (run: Run, stage: Stage): Stage | undefined =>
  stage.pass === 'rollback' ? undefined : run.stages.slice(run.stages.indexOf(stage) + 1).findLast((later) => later.name === stage.name && later.pass === 'retry' && hasBegun(later))

/** failuresOf counts the nodes that have failed in a stage. */
export const failuresOf = ({counts = {}}: Stage): number => (counts.FAILED ?? 0) + (counts.UNKNOWN ?? 0)

/** Maps the first word of a stage or step name to the word for its finished nodes. If several steps match, the earlier entry wins. */
const participles = Object.entries({
  upgrade: 'upgraded',
  downgrade: 'downgraded',
  patch: 'patched',
  update: 'updated',
  reboot: 'rebooted',
  restart: 'restarted',
  reload: 'reloaded',
  backup: 'backed up',
  restore: 'restored',
  compact: 'compacted',
  repair: 'repaired',
})

/** participleOf returns the word for the nodes that have passed a stage, such as "restarted". It ignores conditional steps. */
export function participleOf(stage: Named, spec: StageSpec | undefined): string {
  if (stage.pass === 'rollback') return 'rolled back'
  const of = (names: string[]): string | undefined => participles.find(([verb]) => names.some((name) => name.split(/[-_]/)[0] === verb))?.[1]
  return of([stage.name]) ?? of((spec?.steps ?? []).filter((step) => !step.when).map((step) => step.name)) ?? 'done'
}

/**
 * countsOf returns the node counts of a stage, or by default of the run's current position.
 * In a paused run, RUNNING nodes count as PAUSED.
 */
export function countsOf(run: Run, stage?: Stage): Counts {
  const counts: Counts = {...((stage ?? run).progress ?? stage ?? run).counts}
  if (standsStill(run) && counts.RUNNING) {
    counts.PAUSED = counts.RUNNING
    delete counts.RUNNING
  }
  return counts
}

/** standsStill reports whether the run is paused with nothing in flight. The child runs of a paused campaign may still be working. */
export const standsStill = (run: Run): boolean => run.state === 'PAUSED' && !run.campaign

/**
 * timeLeft estimates the milliseconds until the open stage ends, from the duration of its finished batches.
 * Time in which the stage was held up does not count.
 * There is no estimate if the run is failing, or waits for anything but a pause between batches.
 * Nor is there an estimate if the current batch takes much longer than the others.
 */
export function timeLeft(run: Run, stage: Stage, batches: number, now: number): number | undefined {
  if (run.campaign || run.outcome || hasAlarm(run) || (run.activity && run.waiting?.for !== 'pause') || stage.state !== 'RUNNING' || !stage.start_ts || !run.update_ts) return undefined
  const open = (stage.groups ?? []).filter((group) => group.state !== 'IDLE').length
  const worked = Date.parse(stage.held_since ?? run.update_ts) - Date.parse(stage.start_ts) - (stage.held_ms ?? 0)
  const behind = stage.batch - open / 2
  if (stage.batch <= open || worked <= 0 || batches <= behind) return undefined
  const still = now - Date.parse(run.waiting?.since ?? run.update_ts)
  const before = worked - (run.waiting ? Date.parse(run.update_ts) - Date.parse(run.waiting.since) : 0)
  if (open > 0 && !stage.held_since && still > 15_000 + (2 * before * open) / (stage.batch - open)) return undefined
  return Math.max((worked / behind) * (batches - behind), pausesLeft(stage, batches, Date.parse(run.update_ts)))
}

/** pausesLeft returns the minimum total time of the remaining pauses between batches. It returns 0 unless a group is pausing now. */
function pausesLeft(stage: Stage, batches: number, now: number): number {
  const groups = (stage.groups ?? []).filter((group) => group.state !== 'IDLE' || group.waiting)
  const pause = groups.find(({waiting}) => waiting?.for === 'pause' && waiting.until)?.waiting
  if (!pause) return 0
  const end = Date.parse(pause.until!)
  return Math.max(0, end - now) + (Math.ceil((batches - stage.batch) / groups.length) - 1) * (end - Date.parse(pause.since))
}

/** roughly formats an estimated duration with coarse rounding. */
export function roughly(ms: number): string {
  const seconds = ms / 1000
  if (seconds < 57.5) return `${Math.max(5, Math.round(seconds / 5) * 5)} s`
  const minutes = seconds < 1200 ? Math.round(seconds / 60) : Math.round(seconds / 300) * 5
  if (minutes < 60) return `${minutes} min`
  return minutes >= 600 || minutes % 60 === 0 ? `${Math.round(minutes / 60)} h` : `${Math.floor(minutes / 60)} h ${minutes % 60} min`
}

/** progressOf returns the parts of a sentence such as "29 of 40 restarted, 11 left, about 35 s". */
export function progressOf(counts: Counts, participle: string, time: number | undefined): string[] {
  const sum = (...states: string[]): number => states.reduce((n, state) => n + (counts[state] ?? 0), 0)
  const part = (n: number, words: string): string => (n ? `${n.toLocaleString('en')} ${words}` : '')
  const left = sum('PENDING', 'ADDED', 'WAITING', 'RUNNING', 'PAUSED')
  return [
    `${sum('DONE').toLocaleString('en')} of ${sum(...Object.keys(counts)).toLocaleString('en')} ${participle}`,
    part(sum('FAILED', 'ROLLBACK_FAILED'), 'failed'),
    part(sum('UNKNOWN'), 'unknown'),
    part(sum('NOT_REACHED'), 'not reached'),
    part(left, 'left'),
    left && time ? 'about ' + roughly(time) : '',
  ].filter(Boolean)
}
