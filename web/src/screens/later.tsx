import type {JSX} from 'preact'
import {useLoaded} from '../data/load'
import {newPath} from '../editor/paths'
import {path} from '../router'
import type {Screen} from './screen'

type Rare = typeof import('./rare')

/**
 * later loads rare.ts on demand, and shows one of its screens.
 * It asks for a page reload if the bundle does not match the page, which happens after an upgrade of the replica.
 */
function later(show: (rare: Rare, named: Record<string, string>) => JSX.Element): Screen['view'] {
  return ({named}) => {
    const {value, problem} = useLoaded('rare', () => import('./rare'), 0)
    if (value.value?.path === path) return show(value.value, named)
    if (!value.value && !problem.value) return <p class="soft">Reading…</p>
    return (
      <p>
        This screen cannot be loaded: the server does not answer, or has been upgraded. <button onClick={() => location.reload()}>Load the page again</button>
      </p>
    )
  }
}

export const laterScreens: Screen[] = [
  {path: '/playbooks', title: 'Playbooks', listed: true, view: later(({Playbooks}) => <Playbooks />)},
  {path: '/playbooks/:playbook', title: 'Playbook', view: later(({PlaybookScreen}, named) => <PlaybookScreen named={named} />)},
  {path: '/schedules', title: 'Schedules', listed: true, view: later(({Schedules}) => <Schedules />)},
  {path: newPath, title: 'New documents', view: later(({New}) => <New />)},
  ...(['playbook', 'schedule', 'freeze'] as const).map((kind) => ({path: `/${kind}s/:name/edit`, title: 'Edit', view: later(({Edit}, {name}) => <Edit kind={kind} name={name!} />)})),
  {path: '/audit', title: 'Audit', listed: true, needs: 'audit', view: later(({Audit}) => <Audit />)},
  {path: '/access', title: 'Access', listed: true, view: later(({Access}) => <Access />)},
]
