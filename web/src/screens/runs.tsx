import type {JSX} from 'preact'
import type {Run} from '../api/types'
import {placeAt} from '../data/history'
import {usePages} from '../data/pages'
import {runStates, sentence} from '../data/runs'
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
  const pages = usePages<Run>('/runs', {...filter, limit: 100}, (run) => placeAt(run.created_ts, run.id), 5000)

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
      </form>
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
            Object.values(filter).some(Boolean) ? (
              'No run fits.'
            ) : (
              <>
                No run has been started yet. <StartLink inText="Start one" />
              </>
            )
          }
          columns={[
            {name: 'State', cell: (run) => <State of={run.state} />},
            {name: 'Run', cell: (run) => <a href={'/runs/' + run.id}>{run.playbook.name}</a>},
            {name: 'Cluster', cell: (run) => run.cluster},
            {name: 'What it does, or how it ended', cell: sentence, grows: true},
            {name: 'Nodes', cell: (run) => <Bar counts={run.counts} />, wide: true},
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
