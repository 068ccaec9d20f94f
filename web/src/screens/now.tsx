import type {ComponentChildren, JSX} from 'preact'
import {read} from '../api/client'
import type {List, Run} from '../api/types'
import {RunLink} from '../campaigns/mark'
import {useLoaded} from '../data/load'
import {isOwn} from '../data/status'
import {count, needsApproval, openStates, placeOf, sentence} from '../data/runs'
import {Undelivered} from '../now/undelivered'
import {StartLink} from '../playbooks/start_link'
import {go} from '../router'
import {Bar} from '../ui/progress'
import {Problems} from '../ui/problems'
import {State} from '../ui/state'
import {Table, type Column} from '../ui/table'
import {Ago} from '../ui/time'
import type {Screen} from './screen'

const day = 24 * 60 * 60 * 1000

/** needs is why a run needs a person, undefined where it does not. */
function needs(run: Run): string | undefined {
  if (needsApproval(run)) return isOwn(run) ? 'have somebody else approve it' : 'approve or reject it'
  if (run.campaign?.attention_total) return `look at ${count(run.campaign.attention_total, 'waiting run')}`
  if (run.unsettled || run.counts.UNKNOWN) return `look at ${count(Math.max(run.unsettled ?? 0, run.counts.UNKNOWN ?? 0), 'node')} with an unknown result`
  if (run.state === 'PAUSED') return 'resume or cancel it'
  return undefined
}

const columns: Column<Run>[] = [
  {name: 'State', cell: (run) => <State of={run.state} />, width: 130},
  {name: 'Run', cell: (run) => <RunLink run={run} />, width: 200},
  {name: 'Cluster', cell: placeOf, width: 140},
  {name: 'What it does or waits for', cell: sentence, grows: true},
  {name: 'Progress', cell: (run) => <Bar counts={run.counts} />, wide: true, width: 140},
]

const columnsOfFailed = columns.map((column) => (column.grows ? {...column, name: 'Why'} : column))

const open = (run: Run): void => go('/runs/' + run.id)

function Now(): JSX.Element {
  const current = useLoaded('open', () => read<List<Run>>('/runs', {state: openStates.join(), limit: 200}), 3000)
  const ended = useLoaded('ended', () => read<List<Run>>('/runs', {state: 'FAILED,CANCELLED', limit: 100}), 10_000)
  const live = current.value.value?.items ?? []
  const past = ended.value.value?.items ?? []
  const person = [...live, ...past.filter((run) => run.unsettled)].filter(needs)
  const failed = past.filter((run) => run.state === 'FAILED' && Date.now() - Date.parse(run.end_ts ?? '') < day)
  return (
    <>
      <h1>Now</h1>
      <Problems of={[current, ended]} />
      {current.value.value && (
        <>
          <Part title="Needs a person" number={person.length} needs>
            <Table
              label="Runs that need a person"
              rows={person}
              id={(run) => run.id}
              open={open}
              columns={[...columns, {name: 'To do', cell: (run) => <b>{needs(run)}</b>, width: 130}]}
              empty="Nothing waits for a decision."
            />
          </Part>
          <Undelivered />
          <Part title="In progress" number={live.length - live.filter(needs).length}>
            <Table
              label="Runs in progress"
              rows={live.filter((run) => !needs(run))}
              id={(run) => run.id}
              open={open}
              columns={[...columns, {name: 'Started', cell: (run) => <Ago ts={run.start_ts ?? run.created_ts} />, wide: true, width: 130}]}
              empty={
                <>
                  No run is in progress. <StartLink inText="Start one" />
                </>
              }
            />
          </Part>
          <Part title="Failed in the last 24 hours" number={failed.length}>
            <Table
              label="Runs that failed"
              rows={failed}
              id={(run) => run.id}
              open={open}
              columns={[...columnsOfFailed, {name: 'Ended', cell: (run) => <Ago ts={run.end_ts} />, wide: true, width: 130}]}
              empty="None."
            />
          </Part>
        </>
      )}
    </>
  )
}

function Part({title, number, needs, children}: {title: string; number: number; needs?: boolean; children: ComponentChildren}): JSX.Element {
  return (
    <section data-needs={needs && ''}>
      <h2>
        {title} {number > 0 && <span class="soft">{number}</span>}
      </h2>
      {children}
    </section>
  )
}

export const now: Screen = {path: '/', title: 'Now', listed: true, view: Now}
