import {read} from '../api/client'
import type {Cluster, KnownAction, List} from '../api/types'
import {count} from '../data/runs'
import {readStartable} from '../playbooks/all'
import type {Knowledge, Schema, Suggestion} from './suggestions'

/** Playbooks omit this prefix when they name an agent's command. */
const commandPrefix = 'external.agent.replicante.io/'

const readers: Record<Parameters<Knowledge['names']>[0], () => Promise<Suggestion[]>> = {
  action: async () =>
    (await read<List<KnownAction>>('/actions')).items.map(({action, nodes, clusters}) => ({
      label: action.replace(commandPrefix, ''),
      detail: count(nodes, 'node') + (clusters > 1 ? ` in ${clusters} clusters` : ''),
      boost: action.startsWith(commandPrefix) ? 1 : 0,
    })),
  playbook: async () => (await readStartable()).map(({name, spec}) => ({label: name, info: spec.description})),
  cluster: async () => (await read<List<Cluster>>('/clusters')).items.map(({cluster_id, nodes}) => ({label: cluster_id, detail: count(nodes, 'node')})),
}

async function readSchema(kind: string): Promise<Schema> {
  const answer = await fetch(`/schemas/${kind.toLowerCase()}.json`, {signal: AbortSignal.timeout(10_000)})
  if (!answer.ok) throw new Error(answer.statusText)
  return answer.json()
}

/** newKnowledge loads schemas and names on first use, and caches them. It does not cache failures. */
export function newKnowledge(): Knowledge {
  const known = new Map<string, Promise<unknown>>()
  const once = <T>(what: string, get: () => Promise<T>): Promise<T | undefined> => {
    if (!known.has(what)) known.set(what, get().catch(() => void known.delete(what)))
    return known.get(what) as Promise<T | undefined>
  }
  return {
    schema: (kind) => once(kind, () => readSchema(kind)),
    names: async (of) => (await once(of, readers[of])) ?? [],
  }
}
