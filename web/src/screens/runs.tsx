import type {JSX} from 'preact'
import type {Run} from '../api/types'
import {RunLink} from '../campaigns/mark'
import {placeAt} from '../data/history'
import {usePages} from '../data/pages'
import {placeOf, runStates, sentence} from '../data/runs'
import {StartLink} from '../playbooks/start_link'
import {go, query, setQuery} from '../router'
import {Problems} from '../ui/problems'
import {Bar} from '../ui/progress'
import {State, wordsOf} from '../ui/state'
import {Table} from '../ui/table'
import {Ago, Lasting} from '../ui/time'
import type {Screen} from './screen'

function Runs(): JSX.Element {
  const filter = {cluster: query.value.get('cluster') ?? '', playbook: query.value.get('playbook') ?? '', state: query.value.get('state') ?? ''}
  const campaign = query.value.get('campaign') ?? ''
  const children = query.value.get('children') === 'true'
  const pages = usePages<Run>('/runs', {...filter, campaign, children: children ? 'true' : undefined, limit: 100}, (run) => placeAt(run.created_ts, run.id), 5000)

  return (
    <>
      <h1>Runs</h1>
      <form class="filter" onSubmit={(event) => event.preventDefault()}>
        <Field name="cluster" value={filter.cluster} find />
        <Field name="playbook" value={filter.playbook} />
        <label>
          state
          <select value={filter.state} onChange={(event) => setQuery({state: event.currentTarget.value})}>
            <option value="">any</option>
            {runStates.map((state) => (
              <option key={state} value={state}>
                {wordsOf(state)}
              </option>
            ))}
          </select>
        </label>
        {!campaign && !filter.cluster && (
          <label class="check">
            <input type="checkbox" checked={children} onChange={(event) => setQuery({children: event.currentTarget.checked ? 'true' : undefined})} />
            also the runs that campaigns started
          </label>
        )}
      </form>
      {campaign && (
        <p>
          These are the runs of <a href={'/runs/' + encodeURIComponent(campaign)}>one campaign</a>. <a href="/runs">Show all runs</a>
        </p>
      )}
      <Problems of={[pages.newest]} />
      {pages.newer && (
        <button type="button" onClick={pages.newer}>
          Newer runs
        </button>
      )}
      {pages.rows && (
        <Table
          label="Runs, newest first"
          rows={pages.rows}
          id={(run) => run.id}
          open={(run) => go('/runs/' + run.id)}
          empty={
            campaign || Object.values(filter).some(Boolean) ? (
              'No run fits.'
            ) : (
              <>
                No run has been started yet. <StartLink inText="Start one" />
              </>
            )
          }
          columns={[
            {name: 'State', cell: (run) => <State of={run.state} />},
            {name: 'Run', cell: (run) => <RunLink run={run} />},
            {name: 'Cluster', cell: placeOf},
            {name: 'What it does, or how it ended', cell: sentence, grows: true},
            {name: 'Progress', cell: (run) => <Bar counts={run.counts} />, wide: true},
            {name: 'Created', cell: (run) => <Ago ts={run.created_ts} />, wide: true},
            {name: 'Took', cell: (run) => <Lasting from={run.start_ts} to={run.end_ts} />, wide: true, number: true},
            {name: 'By', cell: (run) => run.requested_by, wide: true},
          ]}
        />
      )}
      {pages.newest.value.value?.partial && <p class="soft">The store does not answer: these are only the runs that have not ended.</p>}
      {pages.older && (
        <button type="button" onClick={() => void pages.older!()}>
          Older runs
        </button>
      )}
      {pages.problem && <p class="problem">{pages.problem}</p>}
    </>
  )
}

/** Field is a filter, which holds once the field is left or Enter pressed. */
function Field({name, value, find}: {name: string; value: string; find?: boolean}): JSX.Element {
  return (
    <label>
      {name}
      <input type="search" key={value} defaultValue={value} placeholder="any" data-find={find && ''} onChange={(event) => setQuery({[name]: event.currentTarget.value.trim()})} />
    </label>
  )
}

export const runs: Screen = {path: '/runs', title: 'Runs', listed: true, view: Runs}
