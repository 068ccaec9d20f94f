import type {Counts} from '../api/types'

/** Legend describes one node state. A node's state byte is an index into a list of these entries. */
export interface Legend {
  state: string
  final: boolean
  /** True if a node in this state needs an operator's attention. The API defines the name of this field. */
  unwell: boolean
}

const unknown: Legend = {state: 'OTHER', final: false, unwell: false}

/** RunNodes are the nodes of a run in a fixed order, with one byte of state each. */
export class RunNodes {
  constructor(
    readonly revision: string,
    readonly names: string[],
    readonly legend: Legend[],
    readonly states: Uint8Array,
  ) {}

  at(i: number): Legend {
    return this.legend[this.states[i]!] ?? unknown
  }

  /** apply updates the states in place, and returns the indexes that changed. */
  apply(changes: [number, number][]): number[] {
    const places: number[] = []
    for (const [i, state] of changes) {
      if (i >= this.states.length || this.states[i] === state) continue
      this.states[i] = state
      places.push(i)
    }
    return places
  }

  counts(): Counts {
    const byByte = new Uint32Array(256)
    for (const state of this.states) byByte[state]!++
    const counts: Counts = {}
    byByte.forEach((n, byte) => {
      if (n) counts[(this.legend[byte] ?? unknown).state] = n
    })
    return counts
  }

  /** choose returns the indexes of the nodes that are in one of the states and whose name contains text. An empty list allows any state. */
  choose(states: string[], text: string): number[] {
    const wanted = new Uint8Array(256)
    for (let byte = 0; byte < 256; byte++) wanted[byte] = states.length === 0 || states.includes((this.legend[byte] ?? unknown).state) ? 1 : 0
    const lower = text.toLowerCase()
    const places: number[] = []
    for (let i = 0; i < this.names.length; i++) {
      if (wanted[this.states[i]!] && (!lower || this.names[i]!.toLowerCase().includes(lower))) places.push(i)
    }
    return places
  }
}

/** bytesOf decodes base64. */
export function bytesOf(text: string): Uint8Array {
  const binary = atob(text)
  const bytes = new Uint8Array(binary.length)
  for (let i = 0; i < binary.length; i++) bytes[i] = binary.charCodeAt(i)
  return bytes
}

/** neighbourName names a neighbour on a node's machine. The control plane has no node. */
export const neighbourName = ({cluster, node}: {cluster: string; node?: string}): string => (node ? `${cluster}/${node}` : 'the ' + cluster)
