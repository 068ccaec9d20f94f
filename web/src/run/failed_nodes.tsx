import type {JSX} from 'preact'
import {read} from '../api/client'
import type {List, Run, RunNode} from '../api/types'
import {useLoaded} from '../data/load'
import {capital, count, unitOf, failureStates} from '../data/runs'
import {Fold} from '../ui/fold'
import {Message} from '../ui/message'
import {State} from '../ui/state'
import {Table} from '../ui/table'
import {useBoxes, type Choice} from './choice'

const shown = 100

interface Props {
  run: Run
  choice: Choice
  open: (node: string) => void
  selected: string | undefined
}

/** FailedNodes lists the nodes that failed or have an unknown result, with their errors. */
export function FailedNodes({run, choice, open, selected}: Props): JSX.Element | null {
  const number = failureStates.reduce((sum, state) => sum + (run.counts[state] ?? 0), 0)
  if (number === 0 && !run.unsettled) return null
  return <FailedTable key={run.id} run={run} number={number} choice={choice} open={open} selected={selected} />
}

function FailedTable({run, number, choice, open, selected}: Props & {number: number}): JSX.Element {
  const what = [run.id, run.state, ...failureStates.map((state) => run.counts[state])].join()
  const nodes = useLoaded(what, () => read<List<RunNode>>(`/runs/${run.id}/nodes`, {state: failureStates.join(), limit: shown}), 0)
  const rows = nodes.value.value?.items
  const boxes = useBoxes(run, choice, rows ?? [], (node) => node)
  return (
    <section data-needs>
      <h2>
        {run.needs_person ? 'Needs a person' : 'What failed'} <span class="soft">{number}</span>
      </h2>
      {rows && (
        <Table
          label={`${capital(unitOf(run))}s that need a person`}
          rows={rows}
          id={(node) => node.node}
          open={(node) => open(node.node)}
          selected={selected}
          columns={[
            ...boxes,
            {name: 'State', cell: (node) => <State of={node.state} />},
            {name: capital(unitOf(run)), cell: (node) => <b>{node.node}</b>},
            {name: 'Why', cell: (node) => <Fold><Message of={node.error} /></Fold>, grows: true},
          ]}
        />
      )}
      {number > shown && <p class="soft">and {count(number - shown, 'more ' + unitOf(run))}. To list them all, show the whole run and click a state above.</p>}
    </section>
  )
}
