import type {Cluster, ClusterFreeze, Freeze, Run, Schedule} from '../api/types'
import {needsApproval} from '../data/runs'

// What Now shows, and in which order.

/** unknownOf is on how many nodes of a run a step has ended in an unknown way, or may still be running. */
export const unknownOf = (run: Run): number => Math.max(run.unsettled ?? 0, run.counts.UNKNOWN ?? 0)

export function needsPerson(run: Run): boolean {
  return needsApproval(run) || Boolean(run.campaign?.attention_total) || unknownOf(run) > 0 || run.state === 'PAUSED'
}

const isQueued = (run: Run): boolean => run.state === 'PENDING'

/** inLine orders runs as the queue of a cluster does. */
const inLine = (a: Run, b: Run): number => Date.parse(a.queued_ts ?? a.created_ts) - Date.parse(b.queued_ts ?? b.created_ts) || (a.id < b.id ? -1 : 1)

/** sorted divides runs that have not ended, or need a person, by what they do. A campaign in the list stands for its open children. */
export function sorted(open: Run[], ended: Run[]): {person: Run[]; running: Run[]; queued: Run[]} {
  const ids = new Set(open.map((run) => run.id))
  const own = open.filter((run) => !run.parent || !ids.has(run.parent.run_id) || unknownOf(run) > 0).sort(inLine)
  const others = own.filter((run) => !needsPerson(run))
  return {
    person: [...own, ...ended.filter((run) => !ids.has(run.id))].filter(needsPerson),
    running: others.filter((run) => !isQueued(run)),
    queued: others.filter(isQueued),
  }
}

/** Tile is a cluster with all that happens there. */
export interface Tile {
  cluster: Cluster
  /** The freezes in effect now. */
  freezes: ClusterFreeze[]
  /** Its open runs, those that have begun first. */
  runs: Run[]
}

/** The kinds of tiles, the most urgent first. A tile can be of several. */
export const kinds = {
  unhealthy: (tile: Tile): boolean => Boolean(tile.cluster.unhealthy),
  busy: (tile: Tile): boolean => tile.runs.length > 0,
  frozen: (tile: Tile): boolean => tile.freezes.length > 0,
  quiet: (tile: Tile): boolean => !tile.cluster.unhealthy && tile.runs.length + tile.freezes.length === 0,
}

/** tilesOf returns a tile for each cluster, the most urgent first. Otherwise they keep their order. */
export function tilesOf(clusters: Cluster[], open: Run[]): Tile[] {
  const runs = new Map<string, Run[]>()
  for (const run of open.toSorted((a, b) => +isQueued(a) - +isQueued(b) || inLine(a, b))) {
    if (!run.campaign) runs.get(run.cluster)?.push(run) ?? runs.set(run.cluster, [run])
  }
  const rank = (tile: Tile): number => (kinds.unhealthy(tile) ? 0 : tile.runs.some(needsPerson) ? 1 : kinds.busy(tile) ? 2 : kinds.frozen(tile) ? 3 : 4)
  return clusters
    .map((cluster) => ({cluster, freezes: cluster.freezes ?? [], runs: runs.get(cluster.cluster_id) ?? []}))
    .sort((a, b) => rank(a) - rank(b) || (b.cluster.unhealthy ?? 0) - (a.cluster.unhealthy ?? 0))
}

/** Coming is a start by a schedule, or the beginning or the end of a freeze. */
export type Coming = {ts: string} & ({schedule: Schedule; freeze?: undefined} | {freeze: Freeze; schedule?: undefined})

/** comingUntil returns what is due before a time, the earliest first. Each schedule and freeze appears once. */
export function comingUntil(end: number, schedules: Schedule[], freezes: Freeze[]): Coming[] {
  return [
    ...schedules.map((schedule) => ({ts: schedule.waiting?.due_ts ?? schedule.next_ts ?? '', schedule})),
    ...freezes.map((freeze) => ({ts: freeze.now?.until_ts ?? freeze.now?.next_ts ?? '', freeze})),
  ]
    .filter(({ts}) => Date.parse(ts) <= end)
    .sort((a, b) => Date.parse(a.ts) - Date.parse(b.ts))
}
