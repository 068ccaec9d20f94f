import type {JSX} from 'preact'
import {useState} from 'preact/hooks'
import {Missing} from '../access/missing'
import {read} from '../api/client'
import type {Playbook} from '../api/types'
import {CampaignMark} from '../campaigns/mark'
import {useLoaded, type Loaded} from '../data/load'
import {usePages} from '../data/pages'
import {isCampaign} from '../data/runs'
import {PlaybookHistory} from '../history/playbook'
import {EditPlaybook} from '../editor/links'
import {isBuiltin, isStartable} from '../playbooks/all'
import {SourceLink} from '../playbooks/source'
import {RevisionText} from '../playbooks/text'
import {StartLink} from '../playbooks/start_link'
import {query, setQuery} from '../router'
import {OpenOutages} from '../run/writes'
import {CommandLine} from '../ui/command_line'
import {pairs} from '../ui/facts'
import {Problems} from '../ui/problems'
import {Table} from '../ui/table'
import {Ago, Time} from '../ui/time'

export function PlaybookScreen({named}: {named: Record<string, string>}): JSX.Element {
  const name = named.playbook!
  const revisions = usePages<Playbook>(`/playbooks/${encodeURIComponent(name)}/revisions`, {limit: 20}, (one) => String(one.revision), 10_000)
  const newest = revisions.rows?.[0]
  const number = Number(query.value.get('revision')) || newest?.revision || 0
  const against = Number(query.value.get('against') ?? (query.value.has('revision') ? 0 : Math.max(0, number - 1))) // by default, compare with the previous revision
  const [historyFirst] = useState(query.value.has('cluster')) // a link to the history of a cluster
  const shown = useRevision(name, number)
  const before = useRevision(name, against)
  if (!newest) return revisions.newest.problem.value ? <Problems of={[revisions.newest]} /> : <p class="soft">Reading the playbook…</p>

  const choose = (revision: number, against: number): void => setQuery({revision: String(revision), against: against > 0 && against !== revision ? String(against) : undefined})
  const builtin = isBuiltin(newest)
  const all = Array.from({length: newest.revision}, (_, i) => newest.revision - i)
  const history = <PlaybookHistory name={name} campaign={isCampaign(newest)} />
  return (
    <>
      <div class="title">
        <h1>
          <a href="/playbooks">Playbooks</a> <span class="soft">/</span> {name} {isCampaign(newest) && <CampaignMark />}
        </h1>
        <div class="commands">
          {!builtin && <EditPlaybook name={name} />}
          {isStartable(newest) && <StartLink playbook={name} />}
        </div>
      </div>
      {newest.spec.description && <p class="lead">{newest.spec.description}</p>}
      <OpenOutages of={{playbook: name, children: 'true'}} />
      <Missing to="start it" permission="start" playbook={name} />
      {!builtin && <Missing to="edit it" permission="write" playbook={name} />}
      {historyFirst && history}
      <div class="revisions">
        <section class="card">
          <div class="title">
            <div>
              <h2>
                Revision {number} {number === newest.revision && <span class="chip">latest</span>}
              </h2>
              {!builtin && shown.value.value && <Applied {...shown.value.value} />}
            </div>
            {all.length > 1 && (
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
            )}
          </div>
          <Problems of={against ? [shown, before] : [shown]} />
          {shown.value.value && (!against || before.value.value) && <RevisionText of={shown.value.value} before={before.value.value} />}
          <CommandLine args={['playbook', 'get', name, '--revision', String(number)]} />
        </section>
        <section aria-label="Revisions">
          <Problems of={[revisions.newest].filter((one) => one.problem.value)} />
          <Table
            label="Revisions, newest first"
            rows={revisions.rows!}
            id={(one) => String(one.revision)}
            open={(one) => choose(one.revision, one.revision - 1)}
            selected={String(number)}
            columns={[
              {name: 'Revision', cell: (one) => one.revision, number: true, width: 70},
              {name: 'Version', cell: (one) => one.version, wide: true},
              {name: 'Applied', cell: (one) => (builtin ? 'built in' : <><Ago ts={one.created_ts} /> <div class="soft">{one.applied_by}</div></>), grows: true},
            ]}
          />
          {revisions.older && (
            <button type="button" onClick={() => void revisions.older!()}>
              Older revisions
            </button>
          )}
          {revisions.problem && <p class="problem">{revisions.problem}</p>}
        </section>
      </div>
      {!historyFirst && history}
    </>
  )
}

/** Applied says who applied a revision, when, and from which source. Revisions stored by earlier versions have no author. */
function Applied({applied_by, created_ts, source, labels}: Playbook): JSX.Element {
  return (
    <p class="soft">
      Applied {applied_by && <>by <b>{applied_by}</b></>} <Ago ts={created_ts} />, at <Time ts={created_ts} />
      {source && <>, from <SourceLink of={source} /></>}
      {labels && ' · ' + pairs(labels)}
    </p>
  )
}

/** useRevision loads a revision once. It loads nothing if revision is 0. */
function useRevision(name: string, revision: number): Loaded<Playbook | undefined> {
  return useLoaded(`playbook ${name} ${revision}`, async () => (revision ? read<Playbook>('/playbooks/' + encodeURIComponent(name), {revision}) : undefined), 0)
}
