import type {Cluster, ClusterFinding, ClusterFreeze, HistoryLine, Run} from '../api/types'
import {gravest, harmless, harmOf, problemsOf, verdictOf} from '../clusters/condition'
import {hasAlarm} from '../run/figures'

// Selects and sorts the runs, clusters and history of the Now screen.

/** unknownOf counts the nodes of a run on which a step has an unknown result or may still be running. */
export const unknownOf = (run: Run): number => Math.max(run.unsettled ?? 0, run.counts.UNKNOWN ?? 0)

export const needsPerson = (run: Run): boolean => Boolean(run.needs_person)

const isQueued = (run: Run): boolean => run.state === 'PENDING'

/** inLine orders runs as the queue of a cluster does. */
const inLine = (a: Run, b: Run): number => Date.parse(a.queued_ts ?? a.created_ts) - Date.parse(b.queued_ts ?? b.created_ts) || (a.id < b.id ? -1 : 1)

export type Sorted = Record<'person' | 'failed' | 'held' | 'running' | 'waiting' | 'queued', Run[]>

/**
 * sorted puts each run into at most one list, by its activity.
 * A listed campaign hides its open child runs, unless they have unknown results. Runs with an alarm come first.
 * A run that ended before `since` is left out, unless it needs a person.
 */
export function sorted(open: Run[], ended: Run[], since: number): Sorted {
  const ids = new Set(open.map((run) => run.id))
  const own = open.filter((run) => !run.parent || !ids.has(run.parent.run_id) || unknownOf(run) > 0).sort((a, b) => +hasAlarm(b) - +hasAlarm(a) || inLine(a, b))
  const past = ended.filter((run) => !ids.has(run.id) && (needsPerson(run) || Date.parse(run.end_ts ?? '') > since))
  const lists: Sorted = {person: [], failed: [], held: [], running: [], waiting: [], queued: []}
  for (const run of [...own, ...past]) {
    lists[needsPerson(run) ? 'person' : run.activity === 'FAILING' || !ids.has(run.id) ? 'failed' : run.activity === 'WAITING' ? 'waiting' : isQueued(run) ? 'queued' : run.activity === 'HOLDING' ? 'held' : 'running'].push(run)
  }
  return lists
}

/** Tile is a cluster with its active freezes and open runs. */
export interface Tile {
  cluster: Cluster
  /** The cluster's first error, or else its first warning. */
  worst: ClusterFinding | undefined
  /** The freezes in effect now. */
  freezes: ClusterFreeze[]
  /** The cluster's open runs, with queued runs last. */
  runs: Run[]
}

export const failoverOf = (tile: Tile) => tile.cluster.condition?.failover

/** The kinds of tiles, most urgent first. A tile can belong to several kinds. */
export const kinds = {
  unhealthy: (tile: Tile): boolean => Boolean(tile.worst),
  busy: (tile: Tile): boolean => tile.runs.length > 0,
  frozen: (tile: Tile): boolean => tile.freezes.length > 0,
  quiet: (tile: Tile): boolean => verdictOf(tile.cluster)[0] === 'HEALTHY' && tile.runs.length + tile.freezes.length === 0 && !failoverOf(tile),
}

/** tilesOf returns a tile for each cluster, most urgent first. Equally urgent clusters keep their order. */
export function tilesOf(clusters: Cluster[], open: Run[]): Tile[] {
  const runs = new Map<string, Run[]>()
  for (const run of open.toSorted((a, b) => +isQueued(a) - +isQueued(b) || inLine(a, b))) {
    if (!run.campaign) runs.get(run.cluster)?.push(run) ?? runs.set(run.cluster, [run])
  }
  const rank = (tile: Tile): number =>
    tile.worst ? harmOf(problemsOf(tile.cluster.condition)) : harmless + [tile.runs.some(needsPerson), failoverOf(tile), kinds.busy(tile), tile.cluster.condition?.excused, kinds.frozen(tile), true].findIndex(Boolean)
  return clusters
    .map((cluster) => ({cluster, worst: gravest(problemsOf(cluster.condition)), freezes: cluster.freezes ?? [], runs: runs.get(cluster.cluster_id) ?? []}))
    .sort((a, b) => rank(a) - rank(b))
}

/** mostSevere keeps n lines in their order. It prefers errors to warnings, and those to routine work, which would otherwise hide a night's outages. */
export function mostSevere(lines: HistoryLine[], n: number): HistoryLine[] {
  const rank = ({severity}: HistoryLine): number => (severity === 'error' ? 0 : severity ? 1 : 2)
  const kept = new Set(lines.toSorted((a, b) => rank(a) - rank(b)).slice(0, n))
  return lines.filter((line) => kept.has(line))
}
