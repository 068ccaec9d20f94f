import type {JSX} from 'preact'
import {problemFrom} from '../api/client'
import type {CheckedDraft} from '../api/types'
import {useLoaded} from '../data/load'
import {Difference, linesOf} from '../playbooks/text'
import {Problems} from '../ui/problems'
import {readStored, type Stored} from './subject'

/** How many playbooks of one text are compared. */
const maxCompared = 20

/** Comparison shows a diff against the stored document. For a new text, it shows a diff for each playbook in the text. */
export function Comparison({text, stored, checked}: {text: string; stored: Stored | undefined; checked: CheckedDraft | undefined}): JSX.Element {
  const playbooks = checked?.documents.filter((document) => document.text) ?? []
  return (
    <>
      <h2>Compare</h2>
      {stored ? (
        <Changes stored={stored} text={text} />
      ) : playbooks.length > 0 ? (
        playbooks.slice(0, maxCompared).map(({name, text}) => <OfPlaybook key={name} name={name} text={text!} />)
      ) : (
        <p class="empty">{checked?.documents.length ? 'The text has no playbook to compare. The Apply dialog lists the documents that would change.' : 'Correct the problems first. Only a valid text can be compared.'}</p>
      )}
      {!stored && playbooks.length > maxCompared && <p class="soft">and {playbooks.length - maxCompared} more playbooks</p>}
    </>
  )
}

function Changes({stored, text}: {stored: Stored; text: string}): JSX.Element {
  return <Difference before={linesOf(stored.text)} after={linesOf(text)} between={`from revision ${stored.revision} to your text`} />
}

function OfPlaybook({name, text}: {name: string; text: string}): JSX.Element {
  const orNone = (error: unknown): 'none' => {
    if (problemFrom(error).status !== 404) throw error
    return 'none'
  }
  const loaded = useLoaded('stored ' + name, () => readStored('playbook', name).catch(orNone), 0)
  const stored = loaded.value.value
  return (
    <>
      <h3>{name}</h3>
      <Problems of={[loaded]} />
      {stored === 'none' ? <p class="empty">This playbook is new, so there is nothing to compare it with.</p> : stored && <Changes stored={stored} text={text} />}
      {stored !== 'none' && stored?.isMade && <p class="soft">Revision {stored.revision} has no stored text, so its layout differs too.</p>}
    </>
  )
}
