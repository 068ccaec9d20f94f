// What the page uses of the API's answers about what was applied: see /openapi.json.

import type {Labels} from './types'

export interface Source {
  repository?: string
  commit?: string
  path?: string
}

/** Revision is a playbook as it was applied once. */
export interface Revision {
  name: string
  revision: number
  version?: string
  source?: Source
  labels?: Record<string, string>
  spec: {kind?: string; description?: string}
  created_ts: string
  /** As it was applied. Absent in lists, and if an earlier version has stored the revision. */
  text?: string
}

/** ClusterSpec is the spec of a Cluster document, as it was written. */
export interface ClusterSpec {
  description?: string
  windows?: {cron: string; for: string; time_zone?: string}[]
  max_unavailable?: number | string
  guard?: unknown
}

export interface ClusterDocument {
  labels?: Labels
  spec: ClusterSpec
}

export interface ScheduleResult {
  due_ts: string
  ts: string
  state: string
  run_id?: string
  /** What the run is now; in a list only of the last run. Absent once that has expired. */
  run_state?: string
  reason?: {code: string; message?: string}
}

export interface Schedule {
  name: string
  revision: number
  spec: {
    playbook: string
    revision?: number
    cluster: string
    selector?: Labels
    params?: Record<string, unknown>
    where?: string
    /** Absent where it starts once, at that time. */
    cron?: string
    at?: string
    reason?: string
    time_zone: string
    start_within: string
    if_running: string
    suspended: boolean
  }
  update_ts: string
  next_ts?: string
  /** A due time that has come, and the run that is in its way. */
  waiting?: {due_ts: string; run_id: string; until_ts?: string; message?: string}
  results?: ScheduleResult[]
  last_run_id?: string
  last_run_state?: string
  /** What the revision lacks that it starts. */
  warnings?: {code: string; message?: string}[]
}

export interface Freeze {
  name: string
  revision: number
  spec: {
    clusters: string[]
    selector?: Labels
    from?: string
    to?: string
    windows?: {cron: string; for: string; time_zone: string}[]
    reason?: string
  }
  update_ts: string
  now?: {holds: boolean; until_ts?: string; next_ts?: string}
}
