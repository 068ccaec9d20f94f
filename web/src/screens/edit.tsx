import type {JSX} from 'preact'
import {pathWith} from '../api/client'
import {useLoaded} from '../data/load'
import {caller} from '../data/status'
import {newPath, pathOf, readStored, type Kind} from '../editor/subject'
import {Workbench} from '../editor/workbench'
import {Problems} from '../ui/problems'
import type {Screen} from './screen'

const slash = <span class="soft">/</span>

/** Drafts are kept by caller, so the editor waits until that is known. */
const waiting = <p class="soft">Reading…</p>

function Edit({kind, name}: {kind: Kind; name: string}): JSX.Element {
  const stored = useLoaded(`edit ${kind} ${name}`, () => readStored(kind, name), 10_000)
  if (!stored.value.value) return <Problems of={[stored]} />
  if (!caller.value) return waiting
  const isPlaybook = kind === 'playbook'
  const heading = (
    <>
      <a href={isPlaybook ? '/playbooks' : '/schedules'}>{isPlaybook ? 'Playbooks' : 'Schedules and freezes'}</a> {slash}{' '}
      <a href={isPlaybook ? pathOf(kind, name) : pathWith('/schedules', {[kind]: name})}>{name}</a> {slash} Edit
    </>
  )
  return <Workbench key={caller.value.name} heading={heading} what={`${kind}/${name}`} stored={stored.value.value} readAgain={stored.again} hasPlan={isPlaybook} />
}

function New(): JSX.Element {
  if (!caller.value) return waiting
  const heading = (
    <>
      <a href="/playbooks">Playbooks</a> {slash} New documents
    </>
  )
  return <Workbench key={caller.value.name} heading={heading} what="new" hasPlan />
}

export const editors: Screen[] = [
  {path: newPath, title: 'New documents', view: New},
  ...(['playbook', 'schedule', 'freeze'] as const).map((kind): Screen => ({path: `/${kind}s/:name/edit`, title: 'Edit', view: ({named}) => <Edit kind={kind} name={named.name!} />})),
]
