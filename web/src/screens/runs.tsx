import type {JSX} from 'preact'
import {Missing} from '../access/missing'
import {pathWith, tooltipOf} from '../api/client'
import type {Run} from '../api/types'
import {RunLink} from '../campaigns/mark'
import {placeAt} from '../data/history'
import {useLast} from '../data/load'
import {usePages} from '../data/pages'
import {placeOf, messageOf, outagesOf} from '../data/runs'
import {argsOf, filterInAddress, forAPI, RunFilter, type Filter} from '../history/filter'
import {When} from '../history/when'
import {StageBar} from '../now/progress'
import {StartLink} from '../playbooks/start_link'
import {go} from '../router'
import {listedState} from '../run/figures'
import {ListedOutages, RunMessage} from '../run/writes'
import {CommandLine} from '../ui/command_line'
import {Problems} from '../ui/problems'
import {State} from '../ui/state'
import {Table} from '../ui/table'
import {Lasting} from '../ui/time'
import type {Screen} from './screen'

function Runs(): JSX.Element {
  const filter = filterInAddress()
  const isSearch = Boolean(filter.search || filter.requested_by || filter.reason) // a search is expensive for the store, so it is polled less often
  const pages = usePages<Run>('/runs', {...forAPI(filter), limit: 100}, (run) => placeAt(run.created_ts, run.id), isSearch ? 15_000 : 5000)
  const last = useLast(pages.rows) // the list does not blink while somebody types
  const rows = pages.newest.problem.value ? pages.rows : last

  return (
    <>
      <h1>Runs</h1>
      <ListedOutages runs={rows} />
      <Missing to="start a run" permission="start" />
      <RunFilter filter={filter} />
      {filter.campaign && (
        <p>
          These are the runs of <a href={'/runs/' + encodeURIComponent(filter.campaign)}>one campaign</a>. <a href="/runs">Show all runs</a>
        </p>
      )}
      {(pages.rows || !rows) && <Problems of={[pages.newest]} />}
      {pages.newer && (
        <button type="button" onClick={pages.newer}>
          Newer runs
        </button>
      )}
      {rows && (
        <div class="run-list" aria-busy={!pages.rows}>
          <Table
            label="Runs, newest first"
            rows={rows}
            id={(run) => run.id}
            open={(run) => go('/runs/' + run.id)}
            empty={
              pages.older ? (
                'None of the newest runs matches. Load older runs to search further.'
              ) : Object.values(filter).some(Boolean) ? (
                'No run matches.'
              ) : (
                <>
                  No run has been started yet. <StartLink inText="Start one" />
                </>
              )
            }
            columns={[
              {name: 'State', cell: (run) => <State of={listedState(run)} />},
              {name: 'Run', cell: (run) => <span title={run.playbook.name}><RunLink run={run} /></span>},
              {name: 'Cluster', cell: (run) => <Place run={run} filter={filter} />},
              {name: 'Created', cell: (run) => <When ts={run.created_ts} />},
              {name: 'What it does, or how it ended', cell: (run) => <Outcome run={run} />, grows: true},
              {name: 'Progress', cell: (run) => <StageBar run={run} />, wide: true},
              {name: 'Took', cell: (run) => <Lasting from={run.start_ts} to={run.end_ts} />, wide: true, number: true},
              {name: 'By', cell: (run) => <span title={run.requested_by}>{run.requested_by}</span>, wide: true},
            ]}
          />
        </div>
      )}
      {pages.newest.value.value?.partial && <p class="soft">The store does not answer: these are only the runs that have not ended.</p>}
      {pages.older && (
        <button type="button" onClick={() => void pages.older!()}>
          Older runs
        </button>
      )}
      {pages.problem && <p class="problem">{pages.problem}</p>}
      <CommandLine args={argsOf(filter)} />
    </>
  )
}

/** Place names the cluster of a run. A click narrows the list to it. */
function Place({run, filter}: {run: Run; filter: Filter}): JSX.Element {
  if (run.campaign || filter.cluster) return <span title={placeOf(run)}>{placeOf(run)}</span>
  return (
    <a class="narrows" href={pathWith('/runs', {...filter, cluster: run.cluster})} title={'Only the runs on ' + run.cluster}>
      {run.cluster}
    </a>
  )
}

function Outcome({run}: {run: Run}): JSX.Element {
  const text = tooltipOf(outagesOf(run)[0] ?? messageOf(run))
  return (
    <span class="outcome" title={run.reason ? `${text}\nreason: ${run.reason}` : text}>
      <span><RunMessage run={run} /></span> {run.reason && !run.hold && <q>{run.reason}</q>}
    </span>
  )
}

export const runs: Screen = {path: '/runs', title: 'Runs', listed: true, view: Runs}
