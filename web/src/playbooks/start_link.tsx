import type {JSX} from 'preact'
import {pathWith} from '../api/client'
import {useMaySomewhere} from '../data/rights'

interface Props {
  playbook?: string
  cluster?: string
  /** Further query parameters that prefill the start screen. */
  query?: Record<string, string | undefined>
  /** If set, the link is inline text with this label. Otherwise it is styled as a button. */
  inText?: string
  /** The label of a button that is not the main one. */
  label?: string
}

/** StartLink links to the start screen. It is hidden unless the user may start runs with the given playbook and cluster. */
export function StartLink({playbook, cluster, query, inText, label}: Props): JSX.Element | null {
  if (!useMaySomewhere({permission: 'start', playbook, cluster})) return null
  return (
    <a class={inText ? undefined : label ? 'button' : 'button main'} href={pathWith('/start', {playbook, cluster, ...query})}>
      {inText ?? label ?? 'Start a run'}
    </a>
  )
}
