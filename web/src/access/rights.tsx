import type {JSX} from 'preact'
import type {Binding, Who} from '../api/types'
import {askRight} from '../data/rights'
import {Mark} from '../ui/mark'
import {Table} from '../ui/table'

const permissions: [string, string][] = [
  ['read', 'See runs, nodes, playbooks, schedules and freezes'],
  ['start', 'Plan and start runs'],
  ['control', 'Pause, resume, cancel, retry and resolve runs'],
  ['approve', 'Approve runs that others have requested'],
  ['reject', 'Reject runs'],
  ['write', 'Apply playbooks; apply and delete schedules and freezes'],
  ['forget', 'Disable, enable and forget nodes'],
  ['enroll', 'Create tokens that enrol nodes'],
  ['grant', 'Create tokens, and give roles'],
  ['audit', 'Read the audit'],
]

export interface Held {
  permission: string
  does: string
  /** In all clusters, with all playbooks. */
  everywhere: boolean
  /** The bindings that grant the permission. */
  by: Binding[]
  roles: string[]
}

/** readHeld finds out what a caller may do, and where. */
export async function readHeld(bindings: Binding[]): Promise<Held[]> {
  const answers = await Promise.all(permissions.map(([permission]) => askRight({permission})))
  return permissions.map(([permission, does], i) => {
    const {allowed, roles} = answers[i]!
    const by = bindings.filter((binding) => roles.includes(binding.role))
    return {permission, does, everywhere: by.some(isEverywhere) || (allowed && by.length === 0), by, roles}
  })
}

const isEverywhere = (binding: Binding): boolean => binding.clusters.includes('*') && binding.playbooks.includes('*')

/** scopeOf describes the clusters and playbooks that a binding covers. */
export function scopeOf({clusters, playbooks}: Pick<Binding, 'clusters' | 'playbooks'>): string {
  const of = (kind: string, patterns: string[]): string => (patterns.includes('*') ? `all ${kind}` : `${kind} ${patterns.join(', ')}`)
  return `${of('clusters', clusters)}, ${of('playbooks', playbooks)}`
}

/** Rights lists the caller's permissions. */
export function Rights({who, held}: {who: Who; held: Held[]}): JSX.Element {
  if (who.kind === 'anonymous') return <p class="warning">This control plane has no login: everybody who reaches it may do everything.</p>
  if (held.every((one) => one.everywhere)) return <p>You may do everything, in all clusters and with all playbooks.</p>
  return (
    <Table
      label="What you may do"
      rows={held}
      id={(one) => one.permission}
      columns={[
        {name: 'You may', cell: (one) => (one.everywhere || one.by.length ? <Mark like="DONE">yes</Mark> : <Mark like="SKIPPED">no</Mark>), width: 80},
        {name: 'What', cell: (one) => one.does, grows: true},
        {name: 'For', cell: where, grows: true},
      ]}
    />
  )
}

function where(one: Held): JSX.Element {
  if (one.everywhere) return <>all clusters, all playbooks</>
  if (one.by.length === 0) return <span class="soft">needs the role {one.roles.join(' or ')}</span>
  return (
    <>
      {one.by.map((binding) => (
        <div key={binding.role + scopeOf(binding)}>{scopeOf(binding)}</div>
      ))}
    </>
  )
}
