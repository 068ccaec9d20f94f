import type {Counts, Fault} from './types'

export interface RunSummary {
  id: string
  cluster: string
  revision: number
  state: string
  requested_by?: string
  reason?: string
  counts?: Counts
  /** The run was for some nodes only. */
  subset?: boolean
  retried?: boolean
  created_ts: string
  start_ts?: string
  end_ts?: string
}

export interface LastFailure {
  run_id: string
  node: string
  error?: Fault
}

export interface PlaybookStats {
  /** The last runs that have ended, newest first. */
  runs: RunSummary[]
  done: number
  failed: number
  cancelled: number
  failed_share: number
  usual?: {median_ms: number; shortest_ms: number; longest_ms: number; runs: number}
  /** Failures outside a step have a code instead. */
  steps: {stage?: string; step?: string; code?: string; runs: number; nodes: number; last: LastFailure}[]
  nodes: {cluster: string; node: string; runs: number; last: LastFailure}[]
  truncated?: boolean
}

/** NodeRun is what one run did to one node. */
export interface NodeRun {
  run_id: string
  playbook: string
  requested_by?: string
  reason?: string
  created_ts: string
  state: string
  error?: Fault
  start_ts?: string
  end_ts?: string
  /** The last ones of steps_total. */
  steps: {stage: string; step: string; kind: string; rollback?: boolean; state: string; attempts: number}[]
  steps_total: number
}

export interface RunSuggestions {
  requested_by: string[]
  reasons: string[]
}
