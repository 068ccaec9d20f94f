// How far a stage is, as figures and words.

import type {Counts, Run, Stage, StageSpec} from '../api/types'

type Named = Pick<Stage, 'name' | 'pass'> & {pass_number?: number}

/** keyOf names a stage of one pass in the address. */
export function keyOf({name, pass, pass_number = 1}: Named): string {
  return pass === 'main' ? name : `${name}/${pass}/${pass_number}`
}

export function nameOf({name, pass, pass_number = 1}: Named): string {
  return pass === 'main' ? name : pass === 'cleanup' || pass === 'rollback' ? `${name} (${pass})` : `${name} (${pass} ${pass_number})`
}

/** hasBegun tells whether the stage has chosen its nodes. */
export const hasBegun = (stage: Stage): boolean => Boolean(stage.start_ts) || stage.state === 'RUNNING'

export const awaitsApproval = (stage: Stage): boolean => stage.waiting?.for === 'approval'

/** shownActivity tells a run or a cluster that is blocked from a node that waits for its next stage. The server calls both WAITING. */
export const shownActivity = (activity: string): string => (activity === 'WAITING' ? 'STALLED' : activity)

/** shownState is what a run does, as the server says. */
export const shownState = (run: Run): string => (run.state === 'PENDING' ? 'QUEUED' : shownActivity(run.activity ?? run.state))

/** retryOf is the later pass that has taken up what a stage left undone. */
export const retryOf = (run: Run, stage: Stage): Stage | undefined =>
  stage.pass === 'rollback' ? undefined : run.stages.slice(run.stages.indexOf(stage) + 1).findLast((later) => later.name === stage.name && later.pass === 'retry' && hasBegun(later))

/** failuresOf counts the nodes that have failed in a stage. */
export const failuresOf = ({counts = {}}: Stage): number => (counts.FAILED ?? 0) + (counts.UNKNOWN ?? 0)

/** What it is called when a node has passed, by the first word of a name. Among several steps, the earlier line wins. */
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

/** participleOf is the word for the nodes that have passed a stage. A step that only some nodes take does not name it. */
export function participleOf(stage: Named, spec: StageSpec | undefined): string {
  if (stage.pass === 'rollback') return 'rolled back'
  const of = (names: string[]): string | undefined => participles.find(([verb]) => names.some((name) => name.split(/[-_]/)[0] === verb))?.[1]
  return of([stage.name]) ?? of((spec?.steps ?? []).filter((step) => !step.when).map((step) => step.name)) ?? 'done'
}

/** countsOf returns the server's counts of a stage, or without one of what the run is at. Nothing runs in a pause. */
export function countsOf(run: Run, stage?: Stage): Counts {
  const counts: Counts = {...((stage ?? run).progress ?? stage ?? run).counts}
  if (standsStill(run) && counts.RUNNING) {
    counts.PAUSED = counts.RUNNING
    delete counts.RUNNING
  }
  return counts
}

/** standsStill tells whether nothing is in flight. The children of a paused campaign may go on. */
export const standsStill = (run: Run): boolean => run.state === 'PAUSED' && !run.campaign

/**
 * timeLeft estimates the milliseconds that the open stage needs for its batches, from those that have ended. Time in which it stood still does not count.
 * There is no estimate for a run that fails, waits for more than a pause, or whose batch takes much longer than the others.
 */
export function timeLeft(run: Run, stage: Stage, batches: number, now: number): number | undefined {
  if (run.campaign || run.outcome || (run.activity && run.waiting?.for !== 'pause') || stage.state !== 'RUNNING' || !stage.start_ts || !run.update_ts) return undefined
  const open = (stage.groups ?? []).filter((group) => group.state !== 'IDLE').length
  const worked = Date.parse(stage.held_since ?? run.update_ts) - Date.parse(stage.start_ts) - (stage.held_ms ?? 0)
  const behind = stage.batch - open / 2
  if (stage.batch <= open || worked <= 0 || batches <= behind) return undefined
  const still = now - Date.parse(run.waiting?.since ?? run.update_ts)
  const before = worked - (run.waiting ? Date.parse(run.update_ts) - Date.parse(run.waiting.since) : 0)
  if (open > 0 && !stage.held_since && still > 15_000 + (2 * before * open) / (stage.batch - open)) return undefined
  return Math.max((worked / behind) * (batches - behind), pausesLeft(stage, batches, Date.parse(run.update_ts)))
}

/** pausesLeft is the least time that the pauses between the further batches take, while groups are in such a pause. */
function pausesLeft(stage: Stage, batches: number, now: number): number {
  const groups = (stage.groups ?? []).filter((group) => group.state !== 'IDLE' || group.waiting)
  const pause = groups.find(({waiting}) => waiting?.for === 'pause' && waiting.until)?.waiting
  if (!pause) return 0
  const end = Date.parse(pause.until!)
  return Math.max(0, end - now) + (Math.ceil((batches - stage.batch) / groups.length) - 1) * (end - Date.parse(pause.since))
}

/** roughly is a duration, no more exact than an estimate can be. */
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
