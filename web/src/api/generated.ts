// Generated from /openapi.json by make web. Do not edit.

export interface Action {
  agent_url: string
  args: {
    [k: string]: unknown
  }
  attempt: number
  cancel_code?: string
  cancel_until?: string
  cannot_stop?: boolean
  changed?: SettingChange[]
  deadline_ts: string
  digest?: Digest
  effect?: string
  error?: Error
  exit_code?: number
  facts?: {
    [k: string]: unknown
  }
  finish_ts?: string
  hand_over?: HandOver
  id: string
  journal_id?: string
  keeps_running?: boolean
  kind: string
  pass: string
  pass_number: number
  payload?: {
    [k: string]: unknown
  }
  replayed?: boolean
  secrets?: SecretRef[]
  seen_up?: boolean
  stage: string
  start_check?: string
  start_report?: StartReport
  start_ts: string
  state: string
  stderr_tail?: string
  stdout_tail?: string
  step: string
  term: number
  timeout: string
  unsettled?: boolean
  warning?: string
}
export interface SettingChange {
  after?: string
  after_unknown?: boolean
  before?: string
  file?: string
  hidden?: boolean
  line?: number
  name: string
  unique?: boolean
}
export interface Digest {
  action?: string
  files?: string
  program?: string
  shape?: string
}
export interface Error {
  code: string
  data?: {
    [k: string]: unknown
  }
  explanation?: Explanation
  message?: string
}
export interface Explanation {
  advice?: string
  cause?: string[]
  command?: string
  headline: string
}
export interface HandOver {
  followers?: string[]
  pause_ms?: number
  to?: string
}
export interface SecretRef {
  at: number
  name: string
  path: string
}
export interface StartReport {
  caveats?: Caveat[]
  changes?: SettingChange[]
  harms?: Harm[]
  limits?: ReplicaLimit[]
  more_changes?: number
  next_product?: string
  next_version?: string
  not_checked?: string
  not_checked_key?: string
  successors?: SuccessorHarm[]
  unchanged?: string[]
  unpredicted?: UnpredictedChange[]
}
export interface Caveat {
  actions?: string[]
  code: string
  key?: string
  message: string
  offline?: boolean
  reason?: Reason
  subject?: string
}
export interface Reason {
  advice?: string
  cause: string
}
export interface Harm {
  advice?: string
  cause: string
  kind: string
  setting?: string
}
export interface ReplicaLimit {
  after: number
  before: number
  name: string
}
export interface SuccessorHarm {
  harm: Harm
  member: string
}
export interface UnpredictedChange {
  hidden?: boolean
  kept?: boolean
  name: string
  node?: string
  predicted?: string
  seen?: string
  seen_ts: string
}
export interface Agenda {
  /** How many of the starts have a collision. */
  colliding: number
  /** There are too many starts to foresee, so it ends earlier than asked. */
  cut?: boolean
  days: AgendaDay[]
  starts: number
  /** How many freezes and kinds of windows have no lines. Collisions with them are found. */
  unlisted?: number
  until_ts: string
}
export interface AgendaDay {
  colliding: number
  /** Such as 2026-12-31. */
  date: string
  /** Those in effect during any part of the day. */
  freezes?: string[]
  lines: AgendaLine[]
  /** How many lines are left out. Those with collisions are kept first. */
  more?: number
  /** The open runs that continue on this day, after a window has opened or a freeze has ended; at most 40. */
  runs?: AgendaRun[]
  starts: number
}
export interface AgendaLine {
  /** The first of them. */
  clusters?: string[]
  /** How many of its starts have a collision. */
  colliding?: number
  /** The first of each kind. */
  collisions?: Collision[]
  /** When a window or freeze ends, or when the last of several starts is due. */
  end_ts?: string
  kind: 'start' | 'window' | 'freeze'
  /** Of the schedule or the freeze. */
  name?: string
  /** It has begun already. */
  ongoing?: boolean
  playbook?: string
  /** Of a freeze. */
  reason?: string
  /** How many starts or openings of the day the line stands for. */
  times: number
  /** How many clusters it concerns. */
  total: number
  ts: string
}
export interface Collision {
  cause: 'freeze' | 'window' | 'schedule'
  /** In how many clusters. */
  clusters: number
  message: string
  /** first: it starts, and another one has to wait. */
  outcome: 'skipped' | 'waits' | 'queued' | 'first'
  /** How many starts of a line collide in this way. The other fields are those of the first. */
  starts: number
  /** When that is out of the way in all clusters, if it is known. */
  until_ts?: string
  /** The freeze, or the schedule, in its way. */
  with?: string
}
export interface AgendaRun {
  campaign?: boolean
  /** For a campaign, the cluster that can begin first. */
  cluster: string
  playbook: string
  run_id: string
  ts: string
}
export interface Applied {
  created: boolean
  kind: string
  name: string
  revision?: number
  text_changed?: boolean
  version?: string
  warnings?: Problem[]
}
export interface Problem {
  code: string
  column: number
  file?: string
  line: number
  message: string
  path?: string
}
export interface AppliedOutputBody {
  items: Applied[]
}
export interface Attention {
  cluster: string
  needs: string
  run_id: string
}
export interface AuditEntry {
  call?: string
  caller: Caller
  code?: string
  id: string
  operation: string
  request_id?: string
  result: string
  status?: number
  target: AuditTarget
  ts: string
}
export interface Caller {
  address?: string
  groups?: string[]
  how?: string
  kind: string
  name: string
  on_behalf_of?: string
  token_id?: string
}
export interface AuditTarget {
  cluster?: string
  node?: string
  objects?: string[]
  playbook?: string
  reason?: string
  run_id?: string
  stage?: string
}
export interface BarredMember {
  id: string
  why: string
}
export interface Batch {
  batch: number
  group?: string
  pass: string
  pass_number: number
  stage: string
}
export interface Behind {
  clusters: BehindCluster[]
  needs: {
    [k: string]: number
  }
  nodes: BehindNode[]
  oldest_ts?: {
    [k: string]: string
  }
  read_ts: string
  remedies: Remedy[]
  total: number
  updates_unknown?: number
  versions: VersionUse[]
}
export interface BehindCluster {
  cluster_id: string
  needs?: {
    [k: string]: number
  }
  primaries?: number
  primary?: string
  versions?: VersionUse[]
}
export interface VersionUse {
  clusters?: number
  datastore?: string
  nodes: number
  older?: number
  version: string
}
export interface BehindNode {
  cluster_id: string
  datastore?: string
  lag?: Lag
  needs_reboot?: string
  needs_restart?: string
  newest?: string
  node_id: string
  not_allowed?: string[]
  observed_ts?: string
  primary?: boolean
  updates?: Updates
  version?: string
}
export interface Lag {
  unit: string
  value: number
}
export interface Updates {
  count?: number
  lists_ts?: string
  unknown?: string
}
export interface Remedy {
  action: string
  clusters: number
  datastore?: string
  later?: number
  need: string
  nodes: number
  not_allowed?: number
  start?: RunRequest
  version?: string
}
export interface RunRequest {
  /** Required for a playbook. For a campaign it is a pattern, by default *. */
  cluster?: string
  if_busy?: string
  /** @minItems 1 */
  nodes?: string[]
  override?: string[]
  override_freeze?: boolean
  override_limit?: boolean
  params?: {
    [k: string]: unknown
  }
  playbook: string
  reason?: string
  revision?: number
  where?: string
}
export interface BindInputBody {
  /**
   * Patterns of cluster names: * matches any characters, and ? matches one character. Default: all clusters.
   *
   * @minItems 1
   * @maxItems 100
   */
  clusters?: string[]
  group?: string
  /**
   * Patterns of playbook names, with * and ? as wildcards. Default: all playbooks.
   *
   * @minItems 1
   * @maxItems 100
   */
  playbooks?: string[]
  role: 'viewer' | 'operator' | 'approver' | 'author' | 'admin' | 'delegate'
  /** A token name. The binding applies to all tokens with this name. */
  token?: string
  user?: string
}
export interface Binding {
  clusters: string[]
  created_by?: string
  created_ts: string
  group?: string
  id: string
  playbooks: string[]
  role: string
  token?: string
  user?: string
}
export interface Campaign {
  attention?: Attention[]
  attention_total?: number
  held_up_ts?: string
  implicit?: boolean
  revisions: {
    [k: string]: number
  }
  scheduled_by?: Caller
  selector?: {
    [k: string]: string
  }
  start_by?: string
  waves?: {
    [k: string]: number
  }
}
export interface CampaignCluster {
  activity: string
  cluster: string
  end_ts?: string
  message?: string
  obstacle?: boolean
  run?: Run
  stage?: string
  start_ts?: string
  state: string
}
export interface Run {
  accepted?: UnpredictedChange[]
  activity?: string
  after_together?: boolean
  also_in?: string[]
  also_requested_by?: string[]
  approval_until?: string
  campaign?: Campaign
  cluster: string
  commit_id?: string
  conclusion?: Conclusion
  concurrency?: string
  counts: {
    [k: string]: number
  }
  created_ts: string
  end_ts?: string
  error?: Error
  final_check?: Wait
  finish_ts?: string
  forecast?: Forecast
  has_primaries?: boolean
  hold?: Hold
  id: string
  idempotency_key?: string
  kept?: boolean
  kill?: boolean
  last_command?: LastCommand
  maintenance?: Maintenance
  needs_person?: boolean
  nodes?: string[]
  outcome?: string
  override?: string[]
  override_freeze?: boolean
  override_limit?: boolean
  params: {
    [k: string]: unknown
  }
  parent?: Parent
  pass?: string
  pass_number?: number
  playbook: PlaybookCopy
  progress?: Progress
  put_back?: string[]
  queued_ts?: string
  reason?: string
  requested_by?: string
  restored_ts?: string
  retries?: number
  rev: number
  rollback?: RunRollback
  seq: number
  stage_index: number
  stages: RunStage[]
  stamped?: boolean
  start_ts?: string
  state: string
  successors?: Successor[]
  term: number
  timeout_since?: string
  timeout_spent_ms?: number
  unsettled?: number
  update_ts: string
  waiting?: Wait
  warnings?: Error[]
  where?: string
  writes?: RunWrites
}
export interface Conclusion {
  clusters?: boolean
  left_out?: Omission[]
  message?: string
  notes?: string[]
  primaries?: SomeNodes
  unchanged?: UnchangedSetting[]
  unfinalized?: Unfinalized
}
export interface Omission {
  code: string
  count: number
  forgotten?: boolean
  need?: string
  nodes: string[]
  unwatched?: string
}
export interface SomeNodes {
  count: number
  nodes: string[]
}
export interface UnchangedSetting {
  count: number
  name: string
  nodes: string[]
}
export interface Unfinalized {
  command: string
  gives_up: string
  setting: string
  value: string
  where: string
}
export interface Wait {
  brief?: string
  data?: {
    [k: string]: unknown
  }
  explanation?: Explanation
  for: string
  message?: string
  node?: string
  since: string
  stage?: string
  until?: string
}
export interface Forecast {
  changes?: ForecastChange[]
  left_out?: SomeNodes
  more_changes?: number
  nodes: number
  not_checked?: ForecastGap[]
}
export interface ForecastChange {
  after?: string
  after_unknown?: boolean
  before?: string
  count: number
  file?: string
  hidden?: boolean
  line?: number
  name: string
  nodes: string[]
  unique?: boolean
}
export interface ForecastGap {
  count: number
  key?: string
  nodes: string[]
  why: string
}
export interface Hold {
  actor: string
  boot_id?: string
  by_node?: boolean
  cluster: string
  command?: boolean
  expires_ts?: string
  explanation?: Explanation
  for_ms: number
  granted_ts?: string
  handed_over?: boolean
  holder: string
  link?: HoldLink
  machine?: boolean
  node: string
  on_release?: string
  overdue?: string
  pid?: number
  reason?: string
  released_by?: string
  replaces?: string
  run_id: string
  state: string
}
export interface HoldLink {
  campaign?: string
  cleared?: boolean
  cluster: string
  machine: string
  node: string
  playbook: string
  prepares?: boolean
  run_id: string
  with?: string[]
}
export interface LastCommand {
  actor?: string
  reason?: string
  ts: string
  verb: string
}
export interface Maintenance {
  agents_until?: string
  already_on?: boolean
  error?: Error
  failed_on?: string
  failure?: Error
  lost?: string[]
  lost_ts?: string
  next_ts?: string
  released?: string[]
  rounds?: number
  since: string
  state: string
}
export interface Parent {
  campaign: string
  run_id: string
  stage: string
}
export interface PlaybookCopy {
  name: string
  revision: number
  source?: Source
  spec?: {
    [k: string]: unknown
  }
  version?: string
}
export interface Source {
  commit?: string
  path?: string
  repository?: string
}
export interface Progress {
  counts: {
    [k: string]: number
  }
  done: number
  left: number
  stage?: string
  total: number
}
export interface RunRollback {
  failed: number
  number: number
  rolled_back: number
  stage: string
  stages: string[]
  state: string
}
export interface RunStage {
  accepted_failures?: number
  approved?: boolean
  batch: number
  batches: number
  counts?: {
    [k: string]: number
  }
  delay_ms?: number
  end_ts?: string
  error?: Error
  groups?: StageGroup[]
  held_ms?: number
  held_since?: string
  name: string
  pass: string
  pass_number: number
  pick?: number
  progress?: Progress
  resolved?: number
  start_ts?: string
  state: string
  total: number
  unseen?: number
  waiting?: Wait
}
export interface StageGroup {
  acted?: number
  batch: number
  key?: string
  ladder_from?: number
  size?: number
  state: string
  waiting?: Wait
}
export interface Successor {
  counts: {
    [k: string]: number
  }
  nodes: string[]
  revision: number
  run_id: string
}
export interface RunWrites {
  longest_pause?: WritePause
  more_shards?: number
  shards: ShardWrites[]
}
export interface WritePause {
  ms: number
  shard?: string
  since: string
}
export interface ShardWrites {
  advice?: string
  alarm?: boolean
  announced?: boolean
  announced_until?: string
  before_run?: boolean
  cause?: string
  explanation?: Explanation
  node?: string
  presumed?: boolean
  shard?: string
  since?: string
  state: string
  stuck?: boolean
}
export interface CampaignClusters {
  items: CampaignCluster[]
  next_cursor: string
  /** How many clusters the query selects. */
  total: number
}
export interface CanAnswer {
  allowed: boolean
  /** Up to three admins who can grant one of the roles. Present only if the caller lacks the permission. */
  ask?: string[]
  roles: string[]
}
export interface Cancel {
  /** Stop the actions in flight instead of waiting for them. */
  kill?: boolean
  reason?: string
}
export interface Case {
  advice?: string
  cluster?: string
  detail?: string
  name?: string
}
export interface Certificate {
  authority?: boolean
  name?: string
  not_after: string
  not_before: string
  renewed?: boolean
}
export interface Change {
  before?: string
  kind: string
  message?: string
  node?: string
  now?: string
  reason?: string
}
export interface Changes {
  items: Change[]
  nodes_compared: boolean
  total: number
}
export interface CheckedDraft {
  /** Empty if there are problems. */
  documents: DraftDocument[]
  /** Why apply would refuse the text. */
  problems: Problem[]
}
export interface DraftDocument {
  /** The collisions that the next start would have. Only for a schedule. */
  collisions?: Collision[]
  kind: string
  name: string
  /** The next due times. Only for a schedule. */
  next_ts?: string[]
  /** The spec that apply would store. Only for a playbook or campaign. */
  spec?: {
    [k: string]: unknown
  }
  /** The text that apply would store. Only for a playbook or campaign. */
  text?: string
  warnings?: Problem[]
}
export interface Checkup {
  conditions?: Condition[]
  etcd?: EtcdState
  findings: Finding[]
  fleet?: FleetState
  incomplete?: Condition[]
  redundancy?: Redundancy
  replica?: string
  replicas?: ReplicaState[]
  store?: StoreState
  ts: string
}
export interface Condition {
  cluster: string
  excused?: string[]
  excuses?: Excuse[]
  failover?: Failover
  findings?: ClusterFinding[]
  unchecked?: number
  unchecked_nodes?: string[]
  writes_excused?: boolean
  writes_unknown?: boolean
}
export interface Excuse {
  held?: boolean
  holder?: string
  nodes: string[]
  released?: boolean
  run_id?: string
}
export interface Failover {
  from: string
  to: string
  ts: string
}
export interface ClusterFinding {
  code: string
  data?: {
    [k: string]: unknown
  }
  explained_by?: string
  explains?: string[]
  explanation?: Explanation
  id?: string
  more_nodes?: number
  nodes?: string[]
  rank?: string
  severity: string
  shard?: string
  since: string
  summary?: string
}
export interface EtcdState {
  disagreement?: string
  embedded: boolean
  members?: EtcdMember[]
  uncompacted?: number
}
export interface EtcdMember {
  alarms?: string[]
  bytes?: number
  certificate?: Certificate
  endpoint: string
  error?: string
  quota?: number
  version?: string
}
export interface Finding {
  advice: string
  cases: Case[]
  code: string
  count: number
  message: string
  severity: string
}
export interface FleetState {
  agents?: {
    [k: string]: number
  }
  clusters: number
  datastores?: {
    [k: string]: number
  }
  excused?: number
  nodes: number
  schedules: number
  statuses?: {
    [k: string]: number
  }
  unchecked?: number
  without_findings?: number
  writes_unknown?: number
}
export interface Redundancy {
  gaps: RedundancyGap[]
  replicas?: number
}
export interface RedundancyGap {
  count?: number
  down?: string[]
  names?: string[]
  not_checked?: string
  part: string
}
export interface ReplicaState {
  authority_error?: string
  certificates?: Certificate[]
  disks?: Disk[]
  hooks?: HookState[]
  leading?: boolean
  mongod_error?: string
  mongod_version?: string
  name: string
  not_ready?: string[]
  platform?: string
  store_restarts?: {
    [k: string]: number
  }
  ts?: string
  version?: string
}
export interface Disk {
  bytes: number
  free_bytes: number
  no_inodes?: boolean
  path: string
}
export interface HookState {
  failure?: string
  name: string
  receiver: string
  settings: string
}
export interface StoreState {
  fcv?: string
  kind: string
  schema?: number
  term?: number
}
export interface Child {
  begun?: boolean
  canary?: boolean
  down?: string[]
  from?: string
  left_out?: OmissionReason[]
  needs?: string
  order?: string
  orders?: number
  params?: {
    [k: string]: unknown
  }
  paused_with?: boolean
  playbook: string
  replaced?: boolean
  revision: number
  run_id: string
  stage: string
  state?: string
  then?: string
  unchanged?: string[]
  unfinalized?: Unfinalized
}
export interface OmissionReason {
  code: string
  forgotten?: boolean
  need?: string
  unwatched?: string
}
export interface Cluster {
  cluster_id: string
  condition?: Condition
  description?: string
  disabled?: number
  first_unhealthy?: string
  /** At most 10 freezes that are in effect now, starting with the freeze that ends last. */
  freezes?: ClusterFreeze[]
  held?: HeldNodes
  labels?: {
    [k: string]: string
  }
  nodes: number
  present: number
  /** The revision of the cluster's document. Absent if there is no document. */
  revision?: number
  servers?: Servers
  unhealthy?: number
}
export interface ClusterFreeze {
  name: string
  reason?: string
  /** When the freeze ends. Absent if it lasts until it is deleted. */
  until_ts?: string
}
export interface HeldNodes {
  /** The number of unhealthy nodes, without those that a hold excuses. */
  faults: number
  first_fault?: string
  holds: Hold[]
  /** The number of overdue holds. */
  overdue?: number
}
export interface Servers {
  datastores?: string[]
  more_primaries?: number
  primaries?: string[]
}
export interface ClusterDocument {
  created_ts: string
  labels?: {
    [k: string]: string
  }
  name: string
  revision: number
  spec: {
    [k: string]: unknown
  }
  update_ts: string
}
export interface ColumnBatch {
  /** One index into values per node, in the order of the grid. The index is -1 if the node has no value. */
  of: number[]
  values: Batch[]
}
export interface ColumnString {
  /** One index into values per node, in the order of the grid. The index is -1 if the node has no value. */
  of: number[]
  values: string[]
}
export interface Command {
  reason?: string
  stage?: string
}
export interface Consequence {
  /** Only for apply: the stored revisions of the first 100 documents by KIND/NAME, for its parameter base. */
  base?: {
    [k: string]: number
  }
  consequence: string
}
export interface CreateTokenInputBody {
  /** When the token expires, at most 366 days from now. */
  expire_ts: string
  /** The SHA-256 of the token, in hex. */
  hash: string
  /** The name that bindings refer to. Several tokens may share a name. */
  name: string
  /** The user who owns the token; absent for a program's token. */
  user?: string
}
export interface Delivery {
  about?: string
  attempts?: number
  cluster: string
  hook: string
  playbook: string
  reason?: string
  rev: number
  run_id: string
  seq: number
  since_ts: string
  undelivered?: Undelivered
  until: number
}
export interface Undelivered {
  attempts: number
  from: number
  give_up_ts: string
  reason: string
  since_ts: string
  to: number
}
export interface Difference {
  after?: DocumentVersion
  before?: DocumentVersion
  kind: string
  name: string
  /** text_changed means that only comments or layout differ, so apply would create no new revision. */
  result: 'created' | 'changed' | 'text_changed' | 'unchanged'
  revision?: number
  warnings?: Problem[]
}
export interface DocumentVersion {
  manifest: Manifest
  /** The source text of a playbook or campaign. Absent if an earlier version stored the revision without its text. */
  text?: string
}
export interface Manifest {
  apiVersion: string
  kind: string
  metadata: ManifestMetadata
  spec: unknown
}
export interface ManifestMetadata {
  labels?: {
    [k: string]: string
  }
  name: string
  source?: Source
  version?: string
}
export interface DifferenceCell {
  marked?: boolean
  value?: string
}
export interface DifferenceColumn {
  kind: 'version' | 'attribute' | 'setting'
  name: string
}
export interface DifferenceRow {
  cells: DifferenceCell[]
  count: number
  nodes: string[]
  role?: string
}
export interface Differences {
  columns: DifferenceColumn[]
  compared?: number
  harms?: Error[]
  hidden?: number
  individual?: string[]
  more_columns?: number
  more_rows?: number
  nodes: number
  not_checked?: ForecastGap[]
  notes?: string[]
  restart?: Forecast
  rows: DifferenceRow[]
  unreachable?: SomeNodes
}
export interface Disable {
  reason?: string
}
export interface DisabledNode {
  at_join?: boolean
  cluster_id: string
  disabled_by?: string
  disabled_ts: string
  node_id: string
  reason?: string
}
export interface Draft {
  /** The file name to report problems under. */
  file?: string
  /** One or more documents, in the format that apply accepts. */
  text: string
}
export interface DraftPlanRequest {
  /** The cluster to plan for. For a campaign this is a pattern, by default *. */
  cluster?: string
  /** The file name to report problems under. */
  file?: string
  /** @minItems 1 */
  nodes?: string[]
  params?: {
    [k: string]: unknown
  }
  /** The name of the playbook or campaign to plan, which the text must define. */
  playbook: string
  /** One or more documents, in the format that apply accepts. */
  text: string
  where?: string
}
export interface EnrollInputBody {
  cluster: string
  node: string
  /** A certificate request (PKCS #10, DER) for an ECDSA P-256 key. Only the public key is used. */
  request: string
  token: string
}
export interface EnrollToken {
  cluster?: string
  created_by?: string
  created_ts: string
  expire_ts: string
  groups?: string[]
  guests?: Guest[]
  hash?: string
  id: string
  kind: string
  last_use_ts?: string
  name?: string
  node?: string
  pin: string
  revoked_ts?: string
  user?: string
  uses?: number
}
export interface Guest {
  datastore?: Upkeep
  foreign?: boolean
  machine?: string
  node: string
}
export interface Upkeep {
  aliases?: string[]
  boot_ts?: string
  caveats?: Caveat[]
  certificates?: Certificate[]
  cluster_fault?: boolean
  control_plane?: boolean
  crash_safe?: boolean
  driver?: string
  elects?: boolean
  explained?: boolean
  failed_start?: FailedStart
  forwarding?: boolean
  goes_late?: boolean
  hand_over_blocked?: string
  individual?: string[]
  lasting?: Obstacle[]
  left_behind?: string
  left_for?: string
  marks?: string[]
  member_count?: number
  member_id?: string
  members?: Member[]
  needs_reboot?: string
  needs_restart?: string
  neighbours?: Neighbour[]
  next_start?: NextStart
  order?: number
  other_work?: OtherWork[]
  product?: string
  reasons?: Reason[]
  refused_hold?: RefusedHold
  restart_cures?: boolean
  restart_unknown?: string
  returns_as_primary?: boolean
  side?: Side
  stops_in_place?: boolean
  store_start_ts?: string
  switchover?: Switchover
  unfinalized?: Unfinalized
  unfinished_packages?: string
  unpredicted?: UnpredictedChange[]
  updates?: Updates
  voting_shard?: string
  watches_files?: boolean
  writes?: WritesReport
}
export interface FailedStart {
  advice?: string
  log_command?: string
  log_place?: string
  logged?: string
  proof: string
}
export interface Obstacle {
  actions?: string[]
  advice?: string
  cause: string
  kind: string
  since?: string
  work?: string
}
export interface Member {
  address?: string
  id: string
}
export interface Neighbour {
  actions?: string[]
  cluster: string
  node: string
}
export interface NextStart {
  changes?: number
  harms?: Harm[]
  not_checked?: boolean
  pending?: boolean
}
export interface OtherWork {
  advice?: string
  kind: string
  since: string
  what: string
}
export interface RefusedHold {
  holder: string
  ts: string
  why: string
}
export interface Side {
  id: string
  origins?: string[]
  remembered?: boolean
  repair?: string
  settled?: boolean
  shard: string
  silent_ts?: string
  size: number
}
export interface Switchover {
  barred?: BarredMember[]
  impossible?: string
  no_choice?: string
  restarts?: boolean
}
export interface WritesReport {
  advice?: string
  cause?: string
  for_ms?: number
  state: string
  stuck?: boolean
}
export interface EnrollTokenInputBody {
  /** When the token expires, at most 7 days from now. */
  expire_ts: string
  /** The SHA-256 of the token, in hex. */
  hash: string
  /** The only node that may use the token, which then replaces an existing node of that name. By default, the token admits only new names. */
  node?: string
}
export interface Event {
  actor?: string
  data?: {
    [k: string]: unknown
  }
  explanation?: Explanation
  finish_ts?: string
  node?: string
  run_id: string
  seq: number
  stage?: string
  step?: string
  text?: string
  ts: string
  type: string
}
export interface Exec {
  action: string
  answers: ExecGroup[]
  cluster: string
  disabled?: string[]
}
export interface ExecGroup {
  exit_code?: number
  nodes: string[]
  reason?: string
  result: string
  stderr?: string
  stdout?: string
  truncated?: boolean
}
export interface ExecInputBody {
  /** An action that is marked read_only in the agents' config files. */
  action: string
  /**
   * @minItems 1
   * @maxItems 1000
   */
  nodes?: string[]
  /** How long the action may take on a node: 10s by default, at most 20s. */
  timeout?: string
  where?: string
}
export interface ExplainedCron {
  /** When the window closes. Present only if it is open now. */
  closes_ts?: string
  /** The length of the window, such as 1 h 30 min. */
  for?: string
  next_ts?: string
  /** The expression in English, such as Monday to Friday at 22:00 Europe/Rome. Absent if the expression is too complex to describe. */
  words?: string
}
export interface FailingNode {
  cluster: string
  last: LastFailure
  node: string
  /** The number of runs in which the node failed. */
  runs: number
}
export interface LastFailure {
  error?: Error
  node: string
  run_id: string
}
export interface FailingStep {
  /** The code of the error, if the nodes failed outside a step. */
  code?: string
  last: LastFailure
  /** The number of nodes that failed here, summed over those runs. */
  nodes: number
  /** The number of runs in which a node failed here. */
  runs: number
  stage?: string
  step?: string
}
export interface Failure {
  /** The codes of the further reasons that refuse a start or a hold. */
  also?: string[]
  /** A stable, machine-readable error code. */
  code: string
  detail: string
  explanation?: Explanation
  /** The individual problems, each with its position in the request. */
  problems?: Problem[]
  status: number
  title: string
  type?: string
}
export interface FleetFinding {
  cluster: string
  code: string
  data?: {
    [k: string]: unknown
  }
  explained_by?: string
  explains?: string[]
  explanation?: Explanation
  id?: string
  more_nodes?: number
  nodes?: string[]
  rank?: string
  severity: string
  shard?: string
  since: string
  summary?: string
}
export interface FleetFindings {
  /** The number of errors, including those beyond the limit. */
  errors: number
  items: FleetFinding[]
  /** The number of warnings, including those beyond the limit. */
  warnings: number
}
export interface FoundNodes {
  items: NodeHead[]
  /** True if more nodes match than the limit allows. */
  more: boolean
}
export interface NodeHead {
  cluster_id: string
  disabled?: boolean
  node_id: string
  role?: string
  status: string
}
export interface Freeze {
  created_ts: string
  labels?: {
    [k: string]: string
  }
  name: string
  now?: FreezeNow
  revision: number
  spec: FreezeSpec
  update_ts: string
}
export interface FreezeNow {
  holds: boolean
  next_ts?: string
  until_ts?: string
}
export interface FreezeSpec {
  clusters: string[]
  from?: string
  reason?: string
  selector?: {
    [k: string]: string
  }
  to?: string
  windows?: Window[]
}
export interface Window {
  cron: string
  for: string
  time_zone: string
}
export interface Grid {
  /** One column per attribute, limited to the 32 most common attributes. */
  attributes?: {
    [k: string]: ColumnString
  }
  batches?: ColumnBatch
  nodes: string[]
  revision: string
}
export interface Health {
  alive: boolean
  instance?: string
  leading: boolean
  name: string
  ready?: boolean
  version?: string
}
export interface HistoryEntry {
  by?: string
  cluster: string
  explanation?: Explanation
  from?: string
  id: string
  kind: string
  last_ts: string
  late?: boolean
  node_count?: number
  nodes?: string[]
  pause_ms?: number
  reason?: string
  run_id?: string
  shard?: string
  state?: string
  times: number
  to?: string
  ts: string
  unplanned?: boolean
}
export interface HistoryLine {
  cluster?: string
  entries?: HistoryEntry[]
  id?: string
  kind: string
  last_ts: string
  lasts?: boolean
  nodes?: string[]
  run_id?: string
  severity?: string
  state?: string
  text: string
  ts: string
}
export interface HoldRequest {
  /** The node requests the hold for itself, which requires nodes_may_hold in the cluster's document. Always true if the caller uses a node certificate. */
  by_node?: boolean
  /** The holder promises to renew the hold until the release. If the renewals stop, the hold becomes overdue. */
  command?: boolean
  /** How long the hold lasts after it is granted, such as 2h. The default is 1h. */
  for?: string
  /** The holder's name. By default it is the caller's. */
  holder?: string
  /** The ID of a run, if the caller is running inside that run's action or hold. If that run already has the node, no new hold is created. */
  inside?: string
  /** The other nodes of the machine are held too. A reboot implies this. */
  machine?: boolean
  override?: string[]
  override_freeze?: boolean
  reason?: string
  /** The next boot of the machine releases the hold. */
  reboot?: boolean
  /** Nobody has chosen the holder's name. Like a request without a holder, this one never shares a hold that is still waiting. */
  unnamed?: boolean
}
export interface HoldStatus {
  accepted?: boolean
  activity?: string
  error?: Error
  hold?: Hold
  inside?: boolean
  run_id: string
  state: string
  waiting?: Wait
  warnings?: Error[]
  writes?: RunWrites
}
export interface HoldTerms {
  boot_id?: string
  command?: boolean
  for_ms: number
}
export interface HookTest {
  answer: string
  delivered: boolean
  format: string
  hook: string
  leader: string
  open_incident?: string
}
export interface IfEnrolsInputBody {
  node?: string
}
export interface IfTokenInputBody {
  name?: string
  user?: string
}
export interface Interruption {
  done?: boolean
  error?: Error
  state?: string
  step: number
}
export interface InviteInputBody {
  /** When the token expires, at most 7 days from now. */
  expire_ts: string
  /** The SHA-256 of the token, in hex. */
  hash: string
  /** The only node that may use the token, which then replaces an existing node of that name. By default, the token admits only new names. */
  node?: string
  /** How many nodes may join. Default: 10. An invitation that names a node can be used only once, and may replace an existing node of that name. */
  uses?: number
}
export interface Issued {
  /** The certificate chain as PEM, from the node's certificate to the root. */
  certificate: string
}
export interface JoinAnswer {
  /** The node's certificate chain as PEM, with the root last. It is absent if the request only checks the invitation. */
  certificate?: string
  cluster: string
  /** Why the node was disabled as it joined. */
  disabled?: string
  node: string
  /** This machine has joined with the invitation before. */
  repeated?: boolean
  /** The node's status, once it has joined and its agent is connected. */
  status?: string
  status_reason?: string
}
export interface JoinRequest {
  /** The node's server is a primary without other members. */
  alone?: boolean
  /** The driver of the node's agent. */
  driver?: string
  /** A value that only this machine can reproduce. Repeating a request with the same node and machine does not count as another use of the invitation. */
  machine: string
  /**
   * Values that identify the node's datastore.
   *
   * @maxItems 64
   */
  marks?: string[]
  /** The name that the node wants. An invitation for one node overrides it. */
  node: string
  /** A certificate request (PKCS #10, DER) for an ECDSA key on P-256. It is not needed to check an invitation. */
  request?: string
  token: string
}
export interface KnownAction {
  action: string
  /** The number of clusters in which a node offers the action. */
  clusters: number
  /** The number of nodes that offer the action. */
  nodes: number
}
export interface LaterRun {
  /** When the run starts. */
  at: string
  /** Required for a playbook. For a campaign it is a pattern, by default *. */
  cluster?: string
  if_busy?: string
  /** @minItems 1 */
  nodes?: string[]
  override?: string[]
  override_freeze?: boolean
  override_limit?: boolean
  params?: {
    [k: string]: unknown
  }
  playbook: string
  reason?: string
  revision?: number
  where?: string
}
export interface Leader {
  advertise: string
  instance: string
  name: string
  release?: number
  schema?: number
  term: number
  tunnels?: boolean
  version?: string
}
export interface LinkedHold {
  cluster: string
  handed_over?: boolean
  node?: string
  replicas?: number
  run_id: string
  was_healthy?: boolean
}
export interface ListAuditEntry {
  items: AuditEntry[]
  next_cursor: string
  /** True if only unfinished runs are listed, because the primary store is unavailable. */
  partial?: boolean
}
export interface ListBinding {
  items: Binding[]
  next_cursor: string
  /** True if only unfinished runs are listed, because the primary store is unavailable. */
  partial?: boolean
}
export interface ListCluster {
  items: Cluster[]
  next_cursor: string
  /** True if only unfinished runs are listed, because the primary store is unavailable. */
  partial?: boolean
}
export interface ListDelivery {
  items: Delivery[]
  next_cursor: string
  /** True if only unfinished runs are listed, because the primary store is unavailable. */
  partial?: boolean
}
export interface ListDifference {
  items: Difference[]
  next_cursor: string
  /** True if only unfinished runs are listed, because the primary store is unavailable. */
  partial?: boolean
}
export interface ListEvent {
  items: Event[]
  next_cursor: string
  /** True if only unfinished runs are listed, because the primary store is unavailable. */
  partial?: boolean
}
export interface ListFreeze {
  items: Freeze[]
  next_cursor: string
  /** True if only unfinished runs are listed, because the primary store is unavailable. */
  partial?: boolean
}
export interface ListHistoryEntry {
  items: HistoryEntry[]
  next_cursor: string
  /** True if only unfinished runs are listed, because the primary store is unavailable. */
  partial?: boolean
}
export interface ListHistoryLine {
  items: HistoryLine[]
  next_cursor: string
  /** True if only unfinished runs are listed, because the primary store is unavailable. */
  partial?: boolean
}
export interface ListKnownAction {
  items: KnownAction[]
  next_cursor: string
  /** True if only unfinished runs are listed, because the primary store is unavailable. */
  partial?: boolean
}
export interface ListLeader {
  items: Leader[]
  next_cursor: string
  /** True if only unfinished runs are listed, because the primary store is unavailable. */
  partial?: boolean
}
export interface ListNode {
  items: Node[]
  next_cursor: string
  /** True if only unfinished runs are listed, because the primary store is unavailable. */
  partial?: boolean
}
export interface Node {
  agent_release?: number
  agent_too_old?: boolean
  agent_url: string
  agent_version?: string
  attributes?: {
    [k: string]: unknown
  }
  boot_id?: string
  certificate?: Certificate
  cluster_id: string
  disabled?: boolean
  effects?: {
    [k: string]: string
  }
  findings?: ClusterFinding[]
  gone_ts?: string
  hangs?: boolean
  hold?: Hold
  journal_id?: string
  kinds?: string[]
  known_servers?: string[]
  last_role?: string
  last_shards?: Shard[]
  last_version?: string
  machine?: string
  machine_id?: string
  min_healthy_copies?: number
  never_healthy?: boolean
  no_lease?: boolean
  no_probe?: boolean
  node_id: string
  observed_ts?: string
  present: boolean
  probe_timeout?: string
  reasons?: NodeReason[]
  refused?: RefusedAgent[]
  renamed_to?: string
  replica?: string
  restart?: StartReport
  role?: string
  shards?: Shard[]
  split_side?: Side
  start_id?: string
  start_ts?: string
  status: string
  status_reason?: string
  store_id?: string
  store_version?: string
  unsafe_to_stop?: string
  upkeep?: Upkeep
}
export interface Shard {
  id: string
  lag?: Lag
  min_healthy_copies?: number
  role?: string
}
export interface NodeReason {
  actions?: string[]
  advice?: string
  cause: string
  key: string
  kind: string
  lacks?: number
  lasting?: boolean
  logged?: string
  members?: NamedMember[]
  obstacle?: string
  since?: string
  subject?: string
  work?: string
}
export interface NamedMember {
  name: string
  node?: string
  state?: string
}
export interface RefusedAgent {
  agent_url?: string
  id: string
  journal_id?: string
  machine?: string
  machine_id?: string
}
export interface ListNodeRun {
  items: NodeRun[]
  next_cursor: string
  /** True if only unfinished runs are listed, because the primary store is unavailable. */
  partial?: boolean
}
export interface NodeRun {
  /** When the run was created. */
  created_ts: string
  end_ts?: string
  error?: Error
  playbook: string
  reason?: string
  requested_by?: string
  revision: number
  run_id: string
  run_state: string
  start_ts?: string
  /** The state of the node in the run. */
  state: string
  steps: NodeStep[]
  steps_total: number
}
export interface NodeStep {
  attempts: number
  kind: string
  rollback?: boolean
  stage: string
  state: string
  step: string
}
export interface ListOffer {
  items: Offer[]
  next_cursor: string
  /** True if only unfinished runs are listed, because the primary store is unavailable. */
  partial?: boolean
}
export interface Offer {
  /** The command sets all, so it also applies to the campaign's child runs. */
  all?: boolean
  consequence: string
  /** The command sets failed, so it retries only the nodes that have failed. */
  failed?: boolean
  /** The command sets kill, which stops the actions in flight. */
  kill?: boolean
  /** A human-readable name for the override. */
  label?: string
  /** The command sets latest, so a new run of the latest revision does the remaining work. A campaign continues with the latest revisions. */
  latest?: boolean
  /** The number of nodes that the command affects. For a campaign, the number of clusters. */
  nodes: number
  /** The command overrides these rules, so they no longer block the run. */
  override?: string[]
  /** The command sets override_limit, so the run continues no matter how many nodes are down. */
  override_limit?: boolean
  /** The stage that the command must name. */
  stage?: string
  /** The only state that the node can be resolved to. Absent if both DONE and FAILED are allowed. */
  state?: string
  verb: string
}
export interface ListPlaybook {
  items: Playbook[]
  next_cursor: string
  /** True if only unfinished runs are listed, because the primary store is unavailable. */
  partial?: boolean
}
export interface Playbook {
  applied_by?: string
  created_ts: string
  digest: string
  /** Playbook or Campaign. */
  kind: string
  labels?: {
    [k: string]: string
  }
  name: string
  revision: number
  source?: Source
  spec: {
    [k: string]: unknown
  }
  text?: string
  version?: string
}
export interface ListRun {
  items: Run[]
  next_cursor: string
  /** True if only unfinished runs are listed, because the primary store is unavailable. */
  partial?: boolean
}
export interface ListRunNode {
  items: RunNode[]
  next_cursor: string
  /** True if only unfinished runs are listed, because the primary store is unavailable. */
  partial?: boolean
}
export interface RunNode {
  absent?: boolean
  actions?: Action[]
  announced?: number[]
  baseline?: NodeBaseline
  before?: NodeChange
  children?: Child[]
  cluster: string
  disabled_dead?: boolean
  error?: Error
  finish_ts?: string
  gone_ts?: string
  history?: NodeChange[]
  labels?: {
    [k: string]: string
  }
  lost_ts?: string
  machine?: MachineTurn
  maintenance?: NodeMaintenance
  meant_for?: string
  membership: string
  newcomer?: boolean
  node: string
  placement?: Placement
  run_id: string
  stages?: NodeStage[]
  state: string
  took_writes?: boolean
  unwell_at_start?: boolean
  watch?: Watch
}
export interface NodeBaseline {
  role?: string
  status?: string
  store_version?: string
}
export interface NodeChange {
  cause?: Error
  reason?: string
  state: string
  ts: string
}
export interface MachineTurn {
  acted?: boolean
  action?: string
  clusters?: string[]
  holds?: LinkedHold[]
  machine: string
  phase?: string
  preparing?: number
  reboots?: boolean
  round?: number
  since: string
  step?: string
  terms: HoldTerms
}
export interface NodeMaintenance {
  entered?: boolean
  failed_attempts?: number
  on?: boolean
  step?: number
  task?: string
  until?: string
  was_down?: boolean
}
export interface Placement {
  gave_up_role?: boolean
  shard?: string
  source?: string
}
export interface NodeStage {
  batch: number
  before?: {
    [k: string]: unknown
  }
  cause?: Error
  failed_attempts?: number
  group?: string
  healthy_ts?: string
  held?: boolean
  interrupted?: Interruption
  left_out?: boolean
  name: string
  never_started?: number
  opened?: Node
  pass: string
  pass_number: number
  postponed?: number
  reason?: string
  restarted?: boolean
  resumed?: boolean
  role?: string
  rung?: number
  start?: string
  start_id?: string
  state: string
  step: number
  waiting?: Wait
  was_healthy?: boolean
  well?: boolean
}
export interface Watch {
  down?: string[]
  lost?: string[]
  settle_ms?: number
  since_ts?: string
  stage: string
  stopped?: string[]
  timeout_ms: number
  well_ts?: string
}
export interface ListToken {
  items: Token[]
  next_cursor: string
  /** True if only unfinished runs are listed, because the primary store is unavailable. */
  partial?: boolean
}
export interface Token {
  cluster?: string
  created_by?: string
  created_ts: string
  expire_ts: string
  groups?: string[]
  guests?: Guest[]
  hash?: string
  id: string
  kind: string
  last_use_ts?: string
  name?: string
  node?: string
  revoked_ts?: string
  user?: string
  uses?: number
}
export interface ListWarnedSchedule {
  items: WarnedSchedule[]
  next_cursor: string
  /** True if only unfinished runs are listed, because the primary store is unavailable. */
  partial?: boolean
}
export interface WarnedSchedule {
  applied_as?: Caller
  applied_by?: string
  applied_through?: string
  /** The collisions of the next start. Each also appears in warnings, with the code collision. */
  collisions?: Collision[]
  created_ts: string
  labels?: {
    [k: string]: string
  }
  last_due_ts?: string
  last_run_id?: string
  last_run_state?: string
  name: string
  next_ts?: string
  results?: ScheduleResult[]
  resumed_by?: string
  resumed_through?: string
  rev: number
  revision: number
  since_ts: string
  spec: ScheduleSpec
  update_ts: string
  waiting?: ScheduleWait
  warnings?: Error[]
  /** The cron expression in English. Absent if it is too complex to describe. */
  words?: string
}
export interface ScheduleResult {
  due_ts: string
  reason?: Error
  run_id?: string
  run_state?: string
  run_undone?: boolean
  state: string
  ts: string
  untold?: string[]
}
export interface ScheduleSpec {
  at?: string
  cluster: string
  cron: string
  if_running: string
  params?: {
    [k: string]: unknown
  }
  playbook: string
  reason?: string
  revision?: number
  selector?: {
    [k: string]: string
  }
  start_within: string
  suspended: boolean
  time_zone: string
  where?: string
}
export interface ScheduleWait {
  due_ts: string
  message?: string
  run_id: string
  until_ts?: string
}
export interface LoginCodeAnswer {
  /** A one-time code. To log in, open /#code=… at this replicore process. */
  code: string
  expire_ts: string
}
export interface Output {
  action: string
  attempt?: OutputAttempt
  cursor: string
  missing?: number
  node: string
  note?: Error
  stream?: string
  text?: string
  type: string
}
export interface OutputAttempt {
  attempt: number
  error?: Error
  exit_code?: number
  pass: string
  stage: string
  state: string
  stderr_tail?: string
  stdout_tail?: string
  step: string
}
export interface OwnTokenInputBody {
  /** The SHA-256 of the token, in hex. */
  hash: string
  kind: 'api' | 'session'
}
export interface Pause {
  /** For a campaign: also pause its unfinished child runs. */
  all?: boolean
  reason?: string
  stage?: string
}
export interface Picture {
  condition?: Condition
  datastores?: Tally[]
  /** At most 12 nodes that need attention, worst first. Only for the shape summary. */
  exceptions?: string[]
  freezes?: ClusterFreeze[]
  /** How many nodes are behind, held, overdue, unsafe to stop or silent, or need a restart or a reboot. */
  needs?: {
    [k: string]: number
  }
  /** The nodes, sorted by name. A cluster of more than 200 nodes lists only the exceptions and the requested node. */
  nodes: PictureNode[]
  /** When the oldest facts among the present nodes were observed. */
  observed_ts?: string
  roles?: Tally[]
  /** The run whose progress is shown on the nodes. */
  run_id?: string
  shape: 'trees' | 'matrix' | 'nodes' | 'summary'
  shard_count: number
  /** All shards for the shape trees. A matrix has at most 24, and prefers shards with a lagging or unhealthy copy. */
  shards?: PictureShard[]
  /** A warning for each shard that takes writes on several sides; at most 10. */
  splits?: Error[]
  /** The number of nodes in the cluster. */
  total: number
  /** The total number of nodes that need attention. Only for the shape summary. */
  unusual?: number
  versions?: Tally[]
  zones?: Tally[]
}
export interface Tally {
  nodes: number
  older?: boolean
  value: string
}
export interface PictureNode {
  agent_release?: number
  agent_too_old?: boolean
  agent_url: string
  agent_version?: string
  attributes?: {
    [k: string]: unknown
  }
  /** True if the lag is large enough to need attention. */
  behind?: boolean
  boot_id?: string
  certificate?: Certificate
  cluster_id: string
  /** The number of shards that the node holds without being their primary. */
  copies?: number
  disabled?: boolean
  effects?: {
    [k: string]: string
  }
  findings?: ClusterFinding[]
  gone_ts?: string
  hangs?: boolean
  hold?: Hold
  in_run?: RunMark
  journal_id?: string
  kinds?: string[]
  known_servers?: string[]
  lag?: Lag
  last_role?: string
  last_shards?: Shard[]
  last_version?: string
  /** The number of shards for which the node is the primary. */
  leads?: number
  machine?: string
  machine_id?: string
  min_healthy_copies?: number
  never_healthy?: boolean
  no_lease?: boolean
  no_probe?: boolean
  node_id: string
  observed_ts?: string
  /** True if another node that the caller may see runs a newer version of the same datastore. */
  older?: boolean
  present: boolean
  probe_timeout?: string
  reasons?: NodeReason[]
  refused?: RefusedAgent[]
  renamed_to?: string
  replica?: string
  restart?: StartReport
  role?: string
  shards?: Shard[]
  /** Why the node's agent did not answer. */
  silent?: string
  split_side?: Side
  /** True if the node's facts are older than 15 s, or its agent did not answer the last status check. */
  stale?: boolean
  start_id?: string
  start_ts?: string
  status: string
  status_reason?: string
  store_id?: string
  store_version?: string
  unsafe_to_stop?: string
  upkeep?: Upkeep
  /** The node's zone attribute. */
  zone?: string
}
export interface RunMark {
  /** The node's phase within its batch. Only while state is RUNNING. */
  phase?: string
  state: string
  /** The step that the node is currently running. */
  step?: string
}
export interface PictureShard {
  copies: PictureCopy[]
  id: string
  /** Set if all copies are in this one zone, although the cluster spans several zones. */
  one_zone?: string
}
export interface PictureCopy {
  behind?: boolean
  lag?: Lag
  /** True if this is the last known state, because the node does not currently report its shards. */
  last?: boolean
  node: string
  role?: string
  /** The node that this copy replicates from, if known. */
  source?: string
}
export interface PictureRequest {
  /** A node that is always queried and listed, even in a large cluster. */
  node?: string
  /** The run whose progress is shown on the nodes. Default: the oldest run in progress. */
  run_id?: string
}
export interface Plan {
  approval?: PlanApproval
  behind?: string
  campaign?: PlanCampaign
  changes?: Changes
  clients?: string[]
  cluster: string
  cluster_rules?: PlanRules
  conclusion?: Conclusion
  condition?: Condition
  disabled?: DisabledNode[]
  error?: Error
  forecast?: Forecast
  freeze?: PlanFreeze
  holds?: Hold[]
  left_out?: string[]
  maintenance?: PlanMaintenance
  no_probe?: string[]
  node_count?: number
  nodes?: string[]
  objections?: Error[]
  observed_ts: string
  other_work?: Error[]
  overridden?: string[]
  override?: PlanOverride
  params: {
    [k: string]: unknown
  }
  playbook: PlanPlaybook
  products?: string[]
  run_id?: string
  stages: PlanStage[]
  summary?: PlanSummary
  together?: string[][]
  undecided?: PlanUndecided[]
  untouched?: string[]
  verdict?: string
  warnings?: Error[]
  where?: string
  windows?: PlanWindows
  would_wait?: Wait
}
export interface PlanApproval {
  confirmation?: boolean
  message?: string
  on_timeout?: string
  timeout?: string
}
export interface PlanCampaign {
  stages: PlanCampaignStage[]
  unselected?: string[]
  without_nodes?: string[]
}
export interface PlanCampaignStage {
  approval?: PlanApproval
  at_once: number[]
  clusters: PlanCluster[]
  max_failures: number
  name: string
  on_failure: string
  playbook: string
  revision: number
  wait_after?: string
}
export interface PlanCluster {
  cluster: string
  error?: Error
  last?: boolean
  nodes?: string[]
  params?: {
    [k: string]: unknown
  }
  selected?: number
  waiting?: Wait
}
export interface PlanRules {
  guard?: PlanGuard
  max_unavailable?: number
  overridden?: boolean
  windows?: PlanWindows
}
export interface PlanGuard {
  checks: PlanCheck[]
  error?: Error
  holds?: boolean
  on_timeout: string
  timeout: string
}
export interface PlanCheck {
  check: string
  name?: string
}
export interface PlanWindows {
  closes_ts?: string
  opens_ts?: string
  windows: Window[]
}
export interface PlanFreeze {
  name: string
  overridden?: boolean
  reason?: string
  until?: string
}
export interface PlanMaintenance {
  enter: PlanSwitch
  exit: PlanSwitch
}
export interface PlanSwitch {
  pick?: number
  steps: PlanStep[]
}
export interface PlanStep {
  action: string
  always?: boolean
  at_run_time?: string[]
  effect?: string
  guessed?: boolean
  lost_after?: string
  name: string
  sleep?: string
  timeout: string
  wait_for?: string
  when?: string
}
export interface PlanOverride {
  consequence: string
  label: string
  rule: string
}
export interface PlanPlaybook {
  name: string
  revision: number
  version?: string
}
export interface PlanStage {
  approval?: PlanApproval
  at_once?: number
  at_run_time?: string[]
  batch_pause?: string
  batches: PlanBatch[]
  default_limit?: number
  error?: Error
  groups?: string[]
  guard?: PlanGuard
  health?: PlanHealth
  keeps_copies?: boolean
  max_failures: number
  max_unavailable?: number
  name: string
  on_failure: string
  pass: string
  pass_number?: number
  pick?: PlanPick
  rollback?: PlanStep[]
  steps: PlanStep[]
  stops?: boolean
  total: number
  undecided?: number
}
export interface PlanBatch {
  batch: number
  group?: string
  nodes: PlanNode[]
}
export interface PlanNode {
  also_stops?: PlanNeighbour[]
  down?: boolean
  in_place?: boolean
  machine?: string
  node: string
  role?: string
  steps: PlanNodeStep[]
}
export interface PlanNeighbour {
  cluster: string
  in_place?: boolean
  node?: string
  role?: string
  stays?: boolean
}
export interface PlanNodeStep {
  args?: {
    [k: string]: unknown
  }
  args_left_out?: boolean
  skipped?: boolean
  step: string
}
export interface PlanHealth {
  checks?: PlanCheck[]
  error?: Error
  holds?: boolean
  later_settles?: string[]
  settle?: string
  timeout: string
}
export interface PlanPick {
  at_least: number
  count: number
}
export interface PlanSummary {
  folded?: Explanation[]
  headline: string
  left_out?: string[]
  not_checked?: string[]
  reasons?: Explanation[]
  verdict?: string
  warnings?: Explanation[]
}
export interface PlanUndecided {
  error: Error
  node: string
  stage?: string
}
export interface PlaneFindings {
  /** The most severe first. */
  findings: Finding[]
  /** When the checkup began. */
  ts: string
}
export interface PlaybookStats {
  cancelled: number
  /** If set, the statistics cover only runs on this cluster. */
  cluster?: string
  done: number
  failed: number
  /** The share of the runs that failed, from 0 to 1. */
  failed_share: number
  /** The nodes that failed in the largest number of runs. For a campaign, these are clusters. */
  nodes: FailingNode[]
  playbook: string
  /** The runs that the statistics cover, newest first. */
  runs: RunSummary[]
  /** The steps that failed in the largest number of runs. */
  steps: FailingStep[]
  /** True if steps and nodes are incomplete, because a run had too many failed nodes to count. */
  truncated?: boolean
  usual?: UsualDuration
}
export interface RunSummary {
  cluster: string
  counts?: {
    [k: string]: number
  }
  created_ts: string
  end_ts?: string
  id: string
  playbook: string
  reason?: string
  requested_by?: string
  retried?: boolean
  revision: number
  start_ts?: string
  state: string
  subset?: boolean
}
export interface UsualDuration {
  longest_ms: number
  median_ms: number
  /** The number of runs that these durations are based on. */
  runs: number
  shortest_ms: number
}
export interface ReleaseRequest {
  /** Release somebody else's hold although it is not overdue, or accept the data of a node that nobody holds and that has missed writes. It needs a reason. */
  force?: boolean
  /** The holder's name, as given when the hold was requested. */
  holder?: string
  /** Release only this holder's own hold, never another holder's overdue hold. */
  own?: boolean
  reason?: string
  /** The run ID of the hold to release. The default is the holder's own hold, or else the hold that currently has the node. */
  run_id?: string
}
export interface RenewInputBody {
  /** A certificate request (PKCS #10, DER) for an ECDSA P-256 key. Only the public key is used. */
  request: string
}
export interface Replace {
  /** The node's new certificate, as PEM. */
  certificate: string
}
export interface Report {
  markdown: string
}
export interface Resolve {
  /** It must not be blank. */
  reason: string
  state: 'DONE' | 'FAILED'
}
export interface Resume {
  /** For a campaign: also resume the child runs that were paused together with the campaign. */
  all?: boolean
  /** Override only these rules. Requires a reason. */
  override?: string[]
  /** Do not wait for nodes that are down or for missing copies. Requires a reason. */
  override_limit?: boolean
  reason?: string
  stage?: string
}
export interface Retry {
  /** Retry only the nodes that are FAILED, UNKNOWN or ROLLBACK_FAILED. Cannot be combined with the nodes field. */
  failed?: boolean
  /** Start a new run of the latest revision for the nodes that are not done, and return the new run. A campaign starts new child runs instead. */
  latest?: boolean
  /**
   * Retry only these nodes. Default: all nodes that are not done.
   *
   * @minItems 1
   * @maxItems 10000
   */
  nodes?: string[]
  /** Override only these rules. Requires a reason. */
  override?: string[]
  /** Do not wait for nodes that are down or for missing copies. Requires a reason. */
  override_limit?: boolean
  reason?: string
  /** Start a new run of this revision for the nodes that are not done. Not allowed for a campaign. */
  revision?: number
}
export interface RunPlanRequest {
  /** Include the steps of only the first 1,000 nodes of each stage. */
  brief?: boolean
  /** Query all agents first. Requires permission to approve or start the run. */
  fresh?: boolean
}
export interface RunSuggestions {
  reasons: string[]
  requested_by: string[]
}
export interface StageGrid {
  batches: ColumnBatch
  /** The revision of the run's grid. */
  revision: string
  /** The states are at least as new as this event of the run. */
  seq: number
  states: ColumnString
}
export interface Status {
  leader?: Leader
  replica: string
  store_unavailable?: StoreUnavailable
  ts: string
  version: string
}
export interface StoreUnavailable {
  reason?: string
  since: string
}
export interface Timeline {
  /** The last 200 commands. */
  commands: TimelineSpan[]
  /** Long periods without events, which the axis compresses. */
  cuts: TimelineSpan[]
  /** The hand-overs of the listed lanes' nodes, the earliest first. */
  hand_overs: TimelineSpan[]
  /** One lane per node. Failed and slow nodes come first, then the others by start time. */
  lanes: TimelineLane[]
  stages: TimelineSpan[]
  /** The times that get a label. */
  ticks: TimelineSpan[]
  /** How many lanes the query selects. */
  total: number
  /** The waits of the run. If there are many, only the longest are listed. */
  waits: TimelineSpan[]
}
export interface TimelineSpan {
  actor?: string
  at: number
  label?: string
  message?: string
  ms: number
  /** The state of the action, stage or node. A wait has WAITING, and the time between a node's steps has IDLE. */
  state?: string
  ts: string
  width: number
}
export interface TimelineLane {
  node: string
  /** True if the node took much longer than the other nodes. */
  slow?: boolean
  /** In drawing order: later spans cover earlier spans. */
  spans: TimelineSpan[]
  state: string
  /** How long the run worked on the node. */
  took_ms: number
}
export interface WarnedPlaybook {
  applied_by?: string
  created_ts: string
  digest: string
  /** Playbook or Campaign. */
  kind: string
  labels?: {
    [k: string]: string
  }
  name: string
  revision: number
  source?: Source
  spec: {
    [k: string]: unknown
  }
  text?: string
  version?: string
  warnings?: Error[]
}
export interface WhoAmI {
  address?: string
  bindings: Binding[]
  groups?: string[]
  how?: string
  kind: string
  name: string
  on_behalf_of?: string
  token_id?: string
}
