// What the page uses of the API's answers about nodes: see /openapi.json.

export interface Shard {
  id: string
  role?: string
  lag?: {value: number; unit: string}
}

export interface Node {
  node_id: string
  cluster_id: string
  agent_url: string
  attributes?: Record<string, unknown>
  store_id?: string
  store_version?: string
  status: string
  status_reason?: string
  role?: string
  shards?: Shard[]
  kinds?: string[]
  agent_version?: string
  start_ts?: string
  observed_ts?: string
  present: boolean
  gone_ts?: string
  disabled?: boolean
  /** Nothing says whether the datastore is healthy. */
  no_probe?: boolean
  no_lease?: boolean
}
