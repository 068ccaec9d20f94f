import type {JSX} from 'preact'
import {read} from '../api/client'
import type {Playbook} from '../api/types'
import {CampaignMark} from '../campaigns/mark'
import {useLoaded, type Loaded} from '../data/load'
import {usePages} from '../data/pages'
import {isCampaign} from '../data/runs'
import {PlaybookHistory} from '../history/playbook'
import {EditPlaybook} from '../editor/links'
import {SourceLink} from '../playbooks/source'
import {RevisionText} from '../playbooks/text'
import {StartLink} from '../playbooks/start_link'
import {query, setQuery} from '../router'
import {CommandLine} from '../ui/command_line'
import {pairs} from '../ui/facts'
import {Problems} from '../ui/problems'
import {Table} from '../ui/table'
import {Ago} from '../ui/time'
import type {Screen} from './screen'

function PlaybookScreen({named}: {named: Record<string, string>}): JSX.Element {
  const name = named.playbook!
  const revisions = usePages<Playbook>(`/playbooks/${encodeURIComponent(name)}/revisions`, {limit: 20}, (one) => String(one.revision), 10_000)
  const newest = revisions.rows?.[0]
  const number = Number(query.value.get('revision')) || newest?.revision || 0
  const against = Number(query.value.get('against'))
  const shown = useRevision(name, number)
  const before = useRevision(name, against)
  if (!newest) return revisions.newest.problem.value ? <Problems of={[revisions.newest]} /> : <p class="soft">Reading the playbook…</p>

  const choose = (revision: number, against: number): void => setQuery({revision: String(revision), against: against > 0 ? String(against) : undefined})
  const builtin = name.startsWith('builtin.')
  const all = Array.from({length: newest.revision}, (_, i) => newest.revision - i)
  return (
    <>
      <div class="title">
        <h1>
          <a href="/playbooks">Playbooks</a> <span class="soft">/</span> {name} {isCampaign(newest) && <CampaignMark />}
        </h1>
        <div class="commands">
          {!builtin && <EditPlaybook name={name} />}
          <StartLink playbook={name} />
        </div>
      </div>
      {newest.spec.description && <p>{newest.spec.description}</p>}
      <PlaybookHistory name={name} campaign={isCampaign(newest)} />
      <section>
        <h2>Revisions</h2>
        <Problems of={[revisions.newest]} />
        <Table
          label="Revisions, newest first"
          rows={revisions.rows!}
          id={(one) => String(one.revision)}
          open={(one) => choose(one.revision, one.revision - 1)}
          selected={String(number)}
          columns={[
            {name: 'Revision', cell: (one) => one.revision, number: true, width: 70},
            {name: 'Version', cell: (one) => one.version, wide: true, width: 120},
            {name: 'Source', cell: (one) => <SourceLink of={one.source} />, grows: true},
            {name: 'Labels', cell: (one) => pairs(one.labels), wide: true},
            {name: 'Applied', cell: (one) => (builtin ? 'built in' : <Ago ts={one.created_ts} />), number: true, width: 110},
          ]}
        />
        {revisions.older && (
          <button type="button" onClick={() => void revisions.older!()}>
            Older revisions
          </button>
        )}
        {revisions.problem && <p class="problem">{revisions.problem}</p>}
      </section>
      <section>
        <form class="filter" onSubmit={(event) => event.preventDefault()}>
          <label>
            revision
            <select value={number} onChange={(event) => choose(Number(event.currentTarget.value), against)}>
              {all.map((one) => (
                <option key={one}>{one}</option>
              ))}
            </select>
          </label>
          <label>
            compared with
            <select value={against} onChange={(event) => choose(number, Number(event.currentTarget.value))}>
              <option value={0}>nothing: the whole text</option>
              {all
                .filter((one) => one !== number)
                .map((one) => (
                  <option key={one}>{one}</option>
                ))}
            </select>
          </label>
        </form>
        <Problems of={against ? [shown, before] : [shown]} />
        {shown.value.value && (!against || before.value.value) && <RevisionText of={shown.value.value} before={before.value.value} />}
        <CommandLine args={['playbook', 'get', name, '--revision', String(number)]} />
      </section>
    </>
  )
}

/** useRevision reads a revision once; 0 is none. */
function useRevision(name: string, revision: number): Loaded<Playbook | undefined> {
  return useLoaded(`playbook ${name} ${revision}`, async () => (revision ? read<Playbook>('/playbooks/' + encodeURIComponent(name), {revision}) : undefined), 0)
}

export const playbook: Screen = {path: '/playbooks/:playbook', title: 'Playbook', view: PlaybookScreen}
