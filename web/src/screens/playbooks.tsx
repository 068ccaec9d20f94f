import type {JSX} from 'preact'
import type {Playbook} from '../api/types'
import {CampaignMark} from '../campaigns/mark'
import {useAll} from '../data/all'
import {useMay} from '../data/rights'
import {isCampaign} from '../data/runs'
import {EditLink, NewLink} from '../editor/links'
import {SourceLink} from '../playbooks/source'
import {go, query, setQuery} from '../router'
import {Problems} from '../ui/problems'
import {Table} from '../ui/table'
import {Ago} from '../ui/time'

const pathOf = (playbook: Playbook): string => '/playbooks/' + encodeURIComponent(playbook.name)

export function Playbooks(): JSX.Element {
  const all = useAll<Playbook>('/playbooks')
  const mayEditAll = useMay({permission: 'write'})
  const text = query.value.get('find') ?? ''
  const wanted = text.toLowerCase()
  const rows = all.value.value?.filter((one) => `${one.name} ${isCampaign(one) ? 'campaign' : ''} ${one.spec.description ?? ''}`.toLowerCase().includes(wanted))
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
      {rows && (
        <Table
          label="Playbooks"
          rows={rows}
          id={(playbook) => playbook.name}
          open={(playbook) => go(pathOf(playbook))}
          empty={
            text ? (
              'No playbook matches.'
            ) : (
              <>
                No playbook has been applied yet: <code>replictl apply -f FILE</code>
              </>
            )
          }
          columns={[
            {name: 'Playbook', cell: (playbook) => <><a href={pathOf(playbook)}>{playbook.name}</a> {isCampaign(playbook) && <CampaignMark />}</>},
            {name: 'What it does', cell: (playbook) => <span class="soft">{playbook.spec.description}</span>, grows: true},
            {name: 'Revision', cell: (playbook) => playbook.revision, number: true},
            ...(rows.some((one) => one.version) ? [{name: 'Version', cell: (playbook: Playbook) => playbook.version, wide: true}] : []),
            ...(rows.some((one) => one.source) ? [{name: 'Source', cell: (playbook: Playbook) => <SourceLink of={playbook.source} />, wide: true}] : []),
            {name: 'By', cell: (playbook) => playbook.applied_by, wide: true},
            {name: 'Applied', cell: (playbook) => <Ago ts={playbook.created_ts} />, when: true, number: true, width: 110},
            ...(mayEditAll ? [{name: 'Change', cell: (playbook: Playbook) => <EditLink kind="playbook" name={playbook.name} />, wide: true, number: true}] : []),
          ]}
        />
      )}
    </>
  )
}
