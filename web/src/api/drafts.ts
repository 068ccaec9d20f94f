// What the page uses of the API's answers about texts that have not been applied: see /openapi.json.

import type {Param} from './types'

/** Finding is a problem of a text, or a warning about it. Its line is 0 if it has no place. */
export interface Finding {
  line: number
  column: number
  path?: string
  message: string
}

/** RuledParam is a param with the rules for its values. */
export interface RuledParam extends Param {
  choices?: (string | number)[]
  pattern?: string
  min?: string | number
  max?: string | number
}

export interface DraftDocument {
  kind: string
  name: string
  warnings?: Finding[]
  text?: string
  spec?: {params?: RuledParam[]}
  next_ts?: string[]
}

export interface CheckedDraft {
  problems: Finding[]
  /** Empty if there are problems. */
  documents: DraftDocument[]
}

export interface KnownAction {
  action: string
  nodes: number
  clusters: number
}

export interface Applied {
  kind: string
  name: string
  revision: number
  created: boolean
}
