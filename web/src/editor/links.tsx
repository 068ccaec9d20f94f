import type {JSX} from 'preact'
import {useMay, useMaySomewhere} from '../data/rights'
import {kept} from './kept'
import {newPath, pathOf, type Kind} from './paths'

function Unapplied({what}: {what: string}): JSX.Element | null {
  return kept(what) ? <span class="tag">draft</span> : null
}

/** EditLink links to the editor of a document. It shows a tag if this browser has a saved draft. */
export function EditLink({kind, name}: {kind: Kind; name: string}): JSX.Element {
  return (
    <a class="button" href={pathOf(kind, name) + '/edit'}>
      Edit <Unapplied what={`${kind}/${name}`} />
    </a>
  )
}

/** EditPlaybook links to the editor of a playbook, if the user may apply that playbook. */
export function EditPlaybook({name}: {name: string}): JSX.Element | null {
  return useMay({permission: 'write', playbook: name}) ? <EditLink kind="playbook" name={name} /> : null
}

/** NewLink links to the editor for new documents, if the user may apply any document. */
export function NewLink({label = 'Open the editor'}: {label?: string}): JSX.Element | null {
  if (!useMaySomewhere({permission: 'write'})) return null
  return (
    <a class="button" href={newPath}>
      {label} <Unapplied what="new" />
    </a>
  )
}
