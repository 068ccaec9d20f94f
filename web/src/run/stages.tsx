import type {JSX} from 'preact'
import type {Run, Stage} from '../api/types'
import {batches, capital, unitOf} from '../data/runs'
import {Bar} from '../ui/progress'
import {State} from '../ui/state'
import {Table} from '../ui/table'
import {Lasting} from '../ui/time'

const shownGroups = 12

/** Stages are those of the run in their order, with their groups and batches. What is said of the whole run is not repeated. */
export function Stages({run, said}: {run: Run; said: string}): JSX.Element {
  return (
    <section>
      <h2>Stages</h2>
      <Table
        label="Stages"
        rows={run.stages}
        id={(stage) => `${stage.pass} ${stage.pass_number} ${stage.name}`}
        columns={[
          {name: 'State', cell: (stage) => <State of={stage.state} />},
          {name: 'Stage', cell: nameOf},
          run.campaign
            ? {name: 'Done', cell: (stage) => (stage.total ? `${stage.counts?.DONE ?? 0} of ${stage.total}` : ''), number: true}
            : {name: 'Batch', cell: (stage) => (stage.batch ? batches(stage).replace('batch ', '') : ''), number: true},
          {name: 'What it does or waits for', cell: (stage) => <Doing stage={stage} said={said} paused={run.state === 'PAUSED'} />, grows: true},
          {name: capital(unitOf(run)) + 's', cell: (stage) => <Bar counts={stage.counts ?? {}} />, wide: true},
          {name: 'Took', cell: (stage) => <Lasting from={stage.start_ts} to={stage.end_ts} />, wide: true, number: true},
        ]}
      />
    </section>
  )
}

function nameOf(stage: Stage): string {
  return stage.pass === 'main' ? stage.name : `${stage.name} (${stage.pass} ${stage.pass_number})`
}

function Doing({stage, said, paused}: {stage: Stage; said: string; paused: boolean}): JSX.Element {
  const why = stage.waiting?.message ?? stage.error?.message
  const text = why === said ? '' : why
  const groups = (stage.groups ?? []).filter((group) => group.state !== 'IDLE' || group.waiting)
  return (
    <>
      {text}
      {groups.slice(0, shownGroups).map((group) => (
        <div key={group.key}>
          {group.key && <b>{group.key} </b>}
          batch {group.batch}
          {group.state === 'OPEN' && group.size ? `, ${group.size} ${paused ? 'paused' : 'in work'}` : ''}
          {group.state === 'CHECKING' ? ', health is checked' : ''}
          {group.waiting?.message ? `: ${group.waiting.message}` : ''}
        </div>
      ))}
      {groups.length > shownGroups && <div class="soft">and {groups.length - shownGroups} more groups</div>}
    </>
  )
}
