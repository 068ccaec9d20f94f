import type {JSX} from 'preact'
import {pathWith} from '../api/client'
import {useLoaded} from '../data/load'
import {caller} from '../data/status'
import {pathOf, type Kind} from '../editor/paths'
import {readStored} from '../editor/subject'
import {Workbench} from '../editor/workbench'
import {Problems} from '../ui/problems'

const slash = <span class="soft">/</span>

/** Drafts are saved per user, so the editor waits until the user is known. */
const waiting = <p class="soft">Reading…</p>

export function Edit({kind, name}: {kind: Kind; name: string}): JSX.Element {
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

export function New(): JSX.Element {
  if (!caller.value) return waiting
  const heading = (
    <>
      <a href="/playbooks">Playbooks</a> {slash} New documents
    </>
  )
  return <Workbench key={caller.value.name} heading={heading} what="new" hasPlan />
}
