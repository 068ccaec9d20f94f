import type {JSX} from 'preact'
import type {Playbook} from '../api/types'
import {CampaignMark} from '../campaigns/mark'
import {useAll} from '../data/all'
import {useMay} from '../data/rights'
import {isCampaign} from '../data/runs'
import {EditLink, NewLink} from '../editor/links'
import {pathOf} from '../editor/paths'
import {isBuiltin, useBuiltins} from '../playbooks/all'
import {SourceLink} from '../playbooks/source'
import {go, query, setQuery} from '../router'
import {Problems} from '../ui/problems'
import {Table} from '../ui/table'
import {Ago} from '../ui/time'

export function Playbooks(): JSX.Element {
  const all = useAll<Playbook>('/playbooks')
  const builtins = useBuiltins()
  const mayEditAll = useMay({permission: 'write'})
  const text = query.value.get('find') ?? ''
  const wanted = text.toLowerCase()
  const rows = all.value.value?.concat(builtins).filter((one) => `${one.name} ${isCampaign(one) ? 'campaign' : ''} ${one.spec.description ?? ''}`.toLowerCase().includes(wanted))
  return (
    <>
      <div class="title">
        <h1>Playbooks</h1>
        <div class="commands">
          <input type="search" aria-label="find" data-find value={text} placeholder="Find by name or description" size={28} onInput={(event) => setQuery({find: event.currentTarget.value})} />
          <NewLink label="New playbook" />
        </div>
      </div>
      <Problems of={[all]} />
      {all.value.value?.length === 0 && (
        <p class="soft">
          No playbook has been applied yet: <code>replictl apply -f FILE</code>
        </p>
      )}
      {rows && (
        <Table
          label="Playbooks"
          rows={rows}
          id={(playbook) => playbook.name}
          open={(playbook) => go(pathOf('playbook', playbook.name))}
          empty={text ? 'No playbook matches.' : 'There is no playbook that you may read.'}
          columns={[
            {name: 'Playbook', cell: (playbook) => <><a href={pathOf('playbook', playbook.name)}>{playbook.name}</a> {isCampaign(playbook) && <CampaignMark />}</>},
            {name: 'What it does', cell: (playbook) => <span class="soft">{playbook.spec.description}</span>, grows: true},
            {name: 'Revision', cell: (playbook) => playbook.revision, number: true},
            ...(rows.some((one) => one.version) ? [{name: 'Version', cell: (playbook: Playbook) => playbook.version, wide: true}] : []),
            ...(rows.some((one) => one.source) ? [{name: 'Source', cell: (playbook: Playbook) => <SourceLink of={playbook.source} />, wide: true}] : []),
            {name: 'By', cell: (playbook) => playbook.applied_by, wide: true},
            {name: 'Applied', cell: (playbook) => (isBuiltin(playbook) ? 'built in' : <Ago ts={playbook.created_ts} />), when: true, number: true, width: 110},
            ...(mayEditAll ? [{name: 'Change', cell: (playbook: Playbook) => !isBuiltin(playbook) && <EditLink kind="playbook" name={playbook.name} />, wide: true, number: true}] : []),
          ]}
        />
      )}
    </>
  )
}
