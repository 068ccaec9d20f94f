import {problemFrom, problemOf} from '../api/client'
import type {Playbook} from '../api/types'
import {textOf} from '../playbooks/text'
import {exactly, lines} from '../playbooks/yaml'

/** The kinds of stored documents that can be edited, as addresses name them. */
export type Kind = 'playbook' | 'schedule' | 'freeze'

/** Stored is the latest revision of a document. */
export interface Stored {
  text: string
  revision: number
  /** The text was made from the values: it has no comments. */
  isMade: boolean
}

/** Draft is a text that has not been applied. */
export interface Draft {
  text: string
  /** The stored text from which it began. */
  base: string
  ts: number
}

export const pathOf = (kind: Kind, name: string): string => `/${kind}s/${encodeURIComponent(name)}`

/** Where documents are written that are not stored yet. */
export const newPath = '/playbooks/-/new'

export function manifest(kind: string, metadata: object, spec: object): string {
  return lines({apiVersion: 'replicante.io/v1', kind, metadata, spec}).join('\n') + '\n'
}

/** readStored reads a document as a text that can be applied. */
export async function readStored(kind: Kind, name: string): Promise<Stored> {
  const stored = (await readExactly(pathOf(kind, name))) as Playbook
  const {revision, labels} = stored
  if (kind === 'playbook') return {text: textOf(stored).join('\n') + '\n', revision, isMade: !stored.text}
  const {cron, suspended: _, ...spec} = stored.spec as {cron?: string; suspended?: boolean} // without suspended, a schedule keeps its state
  return {text: manifest(kind === 'freeze' ? 'Freeze' : 'Schedule', {name, ...(labels && {labels})}, {...spec, ...(cron && {cron})}), revision, isMade: true}
}

/** readExactly reads an answer whose numbers will be applied again, and so must not be rounded. */
async function readExactly(path: string): Promise<unknown> {
  try {
    const answer = await fetch('/api/v1' + path, {signal: AbortSignal.timeout(10_000), cache: 'no-cache'})
    if (!answer.ok) throw await problemOf(answer)
    return JSON.parse(await answer.text(), exactly)
  } catch (error) {
    throw problemFrom(error)
  }
}

export const firstPlaybook = `# Comments are kept with the playbook. Ctrl-Space offers keys and actions.
apiVersion: replicante.io/v1
kind: Playbook
metadata:
  name: my-playbook
spec:
  description: What it does, for whoever starts it.
  stages:
    - name: first
      steps:
        - name: try
          action: agent.replicante.io/test.success
`
