import {pathWith, problemFrom, problemOf} from '../api/client'
import type {Playbook} from '../api/types'
import {textOf} from '../playbooks/text'
import {exactly, lines} from '../playbooks/yaml'
import {pathOf, type Kind} from './paths'

/** Stored is the latest revision of a document. */
export interface Stored {
  text: string
  revision: number
  /** True if the text was generated from the stored values, and so has no comments. */
  isMade: boolean
}

/** Draft is a text that has not been applied. */
export interface Draft {
  text: string
  /** The stored text that the draft is based on. */
  base: string
  ts: number
}

/** applyPath returns the path of an apply that fails unless the stored documents have these revisions. The keys are KIND/NAME. */
export const applyPath = (base: Record<string, number>): string => pathWith('/apply', {base: Object.entries(base).map((pair) => pair.join('@'))})

export function manifest(kind: string, metadata: object, spec: object): string {
  return lines({apiVersion: 'replicante.io/v1', kind, metadata, spec}).join('\n') + '\n'
}

/** readStored reads a document as a text that can be applied. */
export async function readStored(kind: Kind, name: string): Promise<Stored> {
  const stored = (await readExactly(pathOf(kind, name))) as Playbook
  const {revision, labels} = stored
  if (kind === 'playbook') return {text: textOf(stored).join('\n') + '\n', revision, isMade: !stored.text}
  const {cron, suspended: _, ...spec} = stored.spec as {cron?: string; suspended?: boolean} // omit suspended, so that applying the text neither suspends nor resumes a schedule
  return {text: manifest(kind === 'freeze' ? 'Freeze' : 'Schedule', {name, ...(labels && {labels})}, {...spec, ...(cron && {cron})}), revision, isMade: true}
}

/** readExactly fetches JSON without rounding its numbers, because the user will apply them again. */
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
  description: Tell operators what this playbook does.
  stages:
    - name: first
      steps:
        - name: try
          action: agent.replicante.io/test.success
`
