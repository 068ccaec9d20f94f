import {type Explained, headlineOf} from '../api/problem'
import type {Counts, Run, ShardWrites} from '../api/types'
import {scopeOf} from '../clusters/selector'

/** Runs in these states have not ended. */
export const openStates = ['PENDING_APPROVE', 'PENDING', 'RUNNING', 'PAUSING', 'PAUSED', 'CANCELLING', 'ROLLING_BACK']
export const runStates = [...openStates, 'DONE', 'FAILED', 'CANCELLED']

/** All node states, in display order. States that need attention come first. */
export const nodeStates = [
  'OVERDUE', 'UNHEALTHY', 'UNAVAILABLE', 'UNREACHABLE', // statuses that a node has outside a run
  'FAILED', 'UNKNOWN', 'ROLLBACK_FAILED', 'RUNNING', 'WAITING', 'ADDED', 'PENDING', 'INCOMPLETE', 'NOT_REACHED', 'CANCELLED', 'ROLLED_BACK',
  'REMOVED', 'SKIPPED', 'DONE',
  'NOT_IN_CLUSTER', 'LEAVING', 'JOINING', 'HELD', 'RELEASED', 'DISABLED', 'HEALTHY', // statuses that a node has outside a run
]

/** Nodes in these states need a person. */
export const failureStates = ['FAILED', 'UNKNOWN', 'ROLLBACK_FAILED']

export function isFinal(run: Run): boolean {
  return run.state === 'DONE' || run.state === 'FAILED' || run.state === 'CANCELLED'
}

export function total(counts: Counts = {}): number {
  return Object.values(counts).reduce((sum, n) => sum + n, 0)
}

export function count(n: number, one: string): string {
  return `${n.toLocaleString('en')} ${one}${n === 1 ? '' : 's'}`
}

export const isCampaign = (playbook: {spec: {kind?: string}}): boolean => playbook.spec.kind === 'Campaign'

/** unitOf returns the word for a run's targets: "cluster" for a campaign, and otherwise "node". */
export const unitOf = (run: Run): string => (run.campaign ? 'cluster' : 'node')

export const capital = (word: string): string => word[0]!.toUpperCase() + word.slice(1)

/** placeOf names the cluster of a run, or the clusters that a campaign may take. */
export const placeOf = (run: Run): string => (isPartial(run) ? count(total(run.counts), 'cluster') : run.campaign ? scopeOf([run.cluster], run.campaign.selector) : run.cluster)

/** isPartial reports whether a campaign takes only some of the clusters that its pattern matches. */
export const isPartial = (run: Run): boolean => Boolean(run.campaign && (run.where || run.nodes?.length))

export const holdPlaybook = 'builtin.hold'

/** titleOf names a run by its playbook, and a hold by its node. */
export const titleOf = (run: Run): string => (run.hold ? 'hold of ' + run.hold.node : run.playbook.name)

/** needsApproval reports whether the run or one of its stages waits for an approval or a confirmation. */
export const needsApproval = (run: Run): boolean => run.activity === 'NEEDS_APPROVAL' || needsConfirmation(run)

/** needsConfirmation reports whether the run waits for a confirmation. Any operator may confirm, including the requester. */
export const needsConfirmation = (run: Run): boolean => run.activity === 'NEEDS_CONFIRMATION'

/** openStage is the stage that the run is in. */
export function openStage(run: Run): Run['stages'][number] | undefined {
  return run.stages.findLast((stage) => stage.state === 'RUNNING')
}

/** outagesOf returns the shards whose writes are down, those with an alarm first. */
export const outagesOf = (run: Run): ShardWrites[] => (run.writes?.shards ?? []).filter(({state}) => state === 'down').sort((a, b) => +!a.alarm - +!b.alarm)

/** causeWithWait returns the details of a message, followed by what the run is waiting for now. */
function causeWithWait(first: Explained, waiting: Explained): string[] {
  return [...(first.explanation?.cause ?? []), `Now ${headlineOf(waiting)}.`, ...(waiting.explanation?.cause ?? [])]
}

/** messageOf says what a run is doing or waiting for, or how it ended. A failing run leads with its error, and adds its wait. */
export function messageOf(run: Run): Explained {
  const {error, waiting} = run
  if (run.activity === 'FAILING' && error && waiting) {
    const cause = causeWithWait(error, waiting)
    return {message: `${error.message}; ${waiting.message}`, explanation: {...waiting.explanation, headline: headlineOf(error), cause}}
  }
  if (run.hold?.state === 'RELEASED' && run.hold.explanation && waiting && !run.hold.overdue) {
    return {explanation: {...run.hold.explanation, cause: causeWithWait(run.hold, waiting)}}
  }
  if (run.hold?.explanation && !error && (!waiting || (waiting.for === 'hold' && run.hold.state === 'GRANTED'))) return run.hold
  return waiting ?? error ?? {message: progressOf(run)}
}

function progressOf(run: Run): string {
  if (isFinal(run)) return outcome(run.counts, unitOf(run)) + (run.conclusion?.message ? '; ' + run.conclusion.message : '')
  const stage = openStage(run)
  if (run.campaign?.held_up_ts) return `${outcome(run.progress?.counts ?? {}, 'cluster')}; each cluster that has begun is waiting`
  if (run.campaign?.implicit) return outcome(run.progress?.counts ?? {}, 'cluster')
  const main = run.stages.filter(({pass}) => pass === 'main')
  const which = stage?.pass === 'main' && main.length > 1 ? ` (${main.indexOf(stage) + 1} of ${main.length})` : ''
  return stage ? `stage ${stage.name}${which}${run.campaign ? ', ' + outcome(run.progress?.counts ?? {}, 'cluster') : stage.batch ? ', batch ' + stage.batch : ''}` : ''
}

/** outcome says how the nodes of a run ended. */
function outcome(counts: Counts, unit: string): string {
  const done = counts.DONE ?? 0
  const all = total(counts)
  return done === all ? `${count(all, unit)} done` : `${done.toLocaleString('en')} of ${count(all, unit)} done`
}

/** namesOf lists the first few names, and counts the rest. */
export function namesOf(names: string[]): string {
  const shown = 5
  return names.slice(0, shown).join(', ') + (names.length > shown ? ` and ${names.length - shown} more` : '')
}
