// What the page uses of the API's answers: see /openapi.json. States that are not known are shown as they are.

export interface List<T> {
  items: T[]
  next_cursor: string
  /** The store does not answer: these are only the runs that the leader has in memory. */
  partial?: boolean
}

/** Delivery is what a hook still has to be told about a run. */
export interface Delivery {
  hook: string
  run_id: string
  cluster: string
  playbook: string
  /** What was given up. */
  undelivered?: {since_ts: string; reason: string}
}

export interface Fault {
  code: string
  message?: string
  data?: Record<string, unknown>
}

export interface Wait {
  for: string
  since: string
  until?: string
  stage?: string
  node?: string
  message?: string
  data?: Record<string, unknown>
}

export type Counts = Record<string, number>

export interface Group {
  key?: string
  state: string
  batch: number
  size?: number
  waiting?: Wait
}

export interface Stage {
  name: string
  pass: string
  pass_number: number
  state: string
  batch: number
  batches: number
  counts?: Counts
  total: number
  groups?: Group[]
  approved?: boolean
  accepted_failures?: number
  /** How many nodes have failed, and were then accepted as done. */
  resolved?: number
  /** For how long the stage has stood still, and since when it does so now. */
  held_ms?: number
  held_since?: string
  waiting?: Wait
  error?: Fault
  start_ts?: string
  end_ts?: string
}

export type Labels = Record<string, string>

/** Campaign is what only the run of a campaign has. The nodes of that run are clusters, and its cluster is a pattern. */
export interface Campaign {
  /** The revision that children get, by playbook. */
  revisions: Record<string, number>
  selector?: Labels
  /** The first children that wait for a person. */
  attention?: {cluster: string; run_id: string; needs: string}[]
  attention_total?: number
}

/** Child is a run of a campaign in one cluster. It has no state until it exists. */
export interface Child {
  run_id: string
  stage: string
  playbook: string
  revision: number
  state?: string
}

export interface Run {
  id: string
  cluster: string
  playbook: {name: string; version?: string; revision: number}
  params?: Record<string, unknown>
  where?: string
  nodes?: string[]
  /** The run goes on however many nodes are down. */
  override_limit?: boolean
  override_freeze?: boolean
  state: string
  reason?: string
  error?: Fault
  requested_by?: string
  also_requested_by?: string[]
  term: number
  stages: Stage[]
  counts: Counts
  waiting?: Wait
  unsettled?: number
  maintenance?: {state: string; since: string; already_on?: boolean; rounds?: number; lost?: string[]}
  /** The run finishes stages that run together, or a batch in maintenance, before it stops. */
  after_together?: boolean
  created_ts: string
  queued_ts?: string
  start_ts?: string
  end_ts?: string
  finish_ts?: string
  update_ts?: string
  last_command?: {verb: string; actor?: string; reason?: string; ts: string}
  seq: number
  campaign?: Campaign
  parent?: {run_id: string; campaign: string; stage: string}
}

export interface Action {
  id: string
  stage: string
  pass: string
  step: string
  attempt: number
  kind: string
  args?: unknown
  state: string
  payload?: unknown
  exit_code?: number
  stdout_tail?: string
  stderr_tail?: string
  error?: Fault
  start_ts: string
  finish_ts?: string
  unsettled?: boolean
}

export interface RunNode {
  run_id: string
  cluster: string
  node: string
  state: string
  membership: string
  error?: Fault
  stages?: {name: string; pass: string; group?: string; batch: number; state: string; reason?: string; waiting?: Wait}[]
  actions?: Action[]
  labels?: Labels
  children?: Child[]
  history?: {state: string; ts: string; reason?: string}[]
}

export interface Param {
  name: string
  type: string
  default?: unknown
  required?: boolean
  description?: string
}

export interface Playbook {
  name: string
  revision: number
  version?: string
  spec: {kind?: string; description?: string; params?: Param[]}
  created_ts: string
}

export interface Cluster {
  cluster_id: string
  nodes: number
  present: number
  /** Nodes that are neither healthy nor disabled, and the name of one. */
  unhealthy?: number
  first_unhealthy?: string
  disabled?: number
  labels?: Labels
  description?: string
}

export interface Status {
  replica: string
  version: string
  leader?: {name: string; term: number}
  store_unavailable?: {since: string; reason?: string}
  ts: string
}

/** Offer is a command that a run takes now, and that the caller may give. */
export interface Offer {
  verb: string
  stage?: string
  kill?: boolean
  /** The only state that a resolve may name. */
  state?: string
  /** The run goes on however many nodes are down: it needs a reason. */
  override_limit?: boolean
  /** Of a campaign: the command concerns its open children too. */
  all?: boolean
  /** Of a campaign: the retry uses the latest revisions. */
  latest?: boolean
  /** The retry takes only the nodes that have failed. */
  failed?: boolean
  nodes: number
  consequence: string
}

export interface PlanStep {
  name: string
  action: string
  when?: string
  wait_for?: string
  always?: boolean
  lost_after?: string
  timeout: string
}

export interface PlanStage {
  name: string
  pass: string
  pass_number?: number
  total: number
  approval?: {message?: string}
  guard?: {checks: {name?: string; check: string}[]; holds?: boolean; error?: Fault}
  health?: {holds?: boolean; error?: Fault}
  /** How many nodes of each group may be down, where the playbook does not say. */
  default_limit?: number
  keeps_copies?: boolean
  groups?: string[]
  steps: PlanStep[]
  batches: {group?: string; batch: number; nodes: {node: string; role?: string; steps: {step: string; args?: unknown; skipped?: boolean}[]}[]}[]
  max_failures: number
  on_failure: string
  at_run_time?: string[]
  undecided?: number
  stops?: boolean
  error?: Fault
}

export interface CampaignStage {
  name: string
  playbook: string
  revision: number
  approval?: {message?: string}
  at_once: number[]
  max_failures: number
  wait_after?: string
  clusters: {cluster: string; params?: Record<string, unknown>; waiting?: Wait; error?: Fault}[]
}

export interface CampaignPlan {
  stages: CampaignStage[]
  unselected?: string[]
  without_nodes?: string[]
}

export interface Plan {
  cluster: string
  playbook: {name: string; version?: string; revision: number}
  observed_ts: string
  behind?: string
  freeze?: {name: string; reason?: string; until?: string}
  approval?: {message?: string}
  windows?: {opens_ts?: string; closes_ts?: string}
  stages: PlanStage[]
  campaign?: CampaignPlan
  cluster_rules?: {
    windows?: {windows: {cron: string; for: string; time_zone: string}[]; opens_ts?: string}
    max_unavailable?: number
    guard?: PlanStage['guard']
  }
  maintenance?: Record<'enter' | 'exit', {steps: PlanStep[]; pick?: number}>
  undecided?: {node: string; stage?: string; error: Fault}[]
  left_out?: string[]
  untouched?: string[]
  disabled?: {node_id: string; reason?: string; disabled_by?: string}[]
  no_probe?: string[]
  warnings?: Fault[]
  error?: Fault
}
