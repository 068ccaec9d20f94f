// What the screen of a run reads besides the run: see /openapi.json.

import type {Batch, Column} from '../data/groups'
import type {Plan} from './types'

/** Change is a difference between now and the request of a run. */
export interface Change {
  kind: string
  node?: string
  now?: string
  message: string
}

export interface Changes {
  items: Change[]
  total: number
  /** False if the run does not know what its nodes were like. */
  nodes_compared: boolean
}

/** RunPlan is what a run will still do. */
export interface RunPlan extends Plan {
  changes?: Changes
}

/** StageGrid is the part of each node in one stage, in the order of the run's grid. */
export interface StageGrid {
  revision: string
  seq: number
  states: Column
  batches: Column<Batch>
}

/** StageSpec is a stage as its playbook has it. */
export interface StageSpec {
  name: string
  approval?: unknown
  pick?: number | {count?: number}
  steps?: {name: string; when?: string}[]
}
