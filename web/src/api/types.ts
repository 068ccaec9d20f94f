// The types of the API, under the names that the page uses. They are generated from /openapi.json.
// Only the specs of documents are written by hand, because /openapi.json does not describe them.

import type * as api from './generated'

export type * from './generated'
export type {
  Caller as Who,
  Error as Fault,
  PlanCampaign as CampaignPlan,
  PlanCampaignStage as CampaignStage,
  Problem as Finding,
  RunStage as Stage,
  WarnedSchedule as Schedule,
} from './generated'

/** With is T, with another type for one of its fields. */
type With<T, Field extends keyof T, Value> = {[K in keyof T]: K extends Field ? Value : T[K]}

/** List is a page of any list. */
export type List<T> = With<api.ListRun, 'items', T[]>

/** Column has a value for each node of a grid. */
export type Column<T = string> = With<api.ColumnString, 'values', T[]>

/** Status has only the name and the term of the leader, because live streams update it and send no other fields. */
export type Status = With<api.Status, 'leader', Pick<api.Leader, 'name' | 'term'>>

export type Counts = api.Run['counts']

export type Labels = NonNullable<api.Cluster['labels']>

export type Playbook = With<api.Playbook, 'spec', PlaybookSpec>
export type ClusterDocument = With<api.ClusterDocument, 'spec', ClusterSpec>
export type DraftDocument = With<api.DraftDocument, 'spec', PlaybookSpec>
export type CheckedDraft = With<api.CheckedDraft, 'documents', DraftDocument[]>

export interface PlaybookSpec {
  kind?: string
  description?: string
  params?: Param[]
  stages?: StageSpec[]
}

export interface Param {
  name: string
  type: string
  default?: unknown
  required?: boolean
  description?: string
  choices?: (string | number)[]
  pattern?: string
  min?: string | number
  max?: string | number
}

/** StageSpec is the definition of a stage in its playbook. */
export interface StageSpec {
  name: string
  approval?: unknown
  confirmation?: unknown
  pick?: number | {count?: number}
  steps?: {name: string; when?: string}[]
}

/** ClusterSpec is the spec of a Cluster document, as it was written. */
export interface ClusterSpec {
  description?: string
  windows?: {cron: string; for: string; time_zone?: string}[]
  max_unavailable?: number | string
  guard?: unknown
}
